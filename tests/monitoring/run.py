"""Tests packaging/monitoring with a real Prometheus and three nodes of QUARTET_BIN. It needs root.

A rolling restart and the mistakes of clients must fire no alert. Then each alert must fire under a
real fault and clear after it, and each query of the Grafana dashboard must have returned data.

The tests share one cluster, so the first failure ends the run. prometheus, promtool and
prometheus-redis-exporter must be in target/gate/prometheus/usr/bin (or PROMETHEUS_TOOLS).
"""

import argparse
import math
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial

from tests.lab import Inconclusive, Results, free_port, print_logs, repeating, run_suite, wait_for

from . import exporter, load
from .faults import FAULTS, Expected
from .nodes import MonitoredCluster
from .package import alerts, panel_queries, variable_queries
from .prometheus import SPEEDUP, Alert, Prometheus, promtool

BACKUP_OVERDUE = ("QuartetBackupOverdue", "")
# The longest `for` plus the range of a rate. By then a lasting cause has fired its alert.
LONGEST_DELAY_S = 12 * 60 / SPEEDUP
# How long a node may be unavailable in a rolling restart: a little less than the alert's `for`.
RESTART_ALLOWANCE_S = 4 * 60 / SPEEDUP
VARIABLES = {"$cluster": "main", "$instance": ".*", "$__rate_interval": "6s"}


def unit_tests() -> None:
    promtool("check", "rules", "alerts.yml")
    promtool("test", "rules", "alerts.test.yml")


class Suite:
    def __init__(self, cluster: MonitoredCluster, prometheus: Prometheus) -> None:
        self.cluster, self.prometheus = cluster, prometheus
        # The names of the alerts that have fired as expected, and cleared.
        self.proven: set[str] = set()

    def wait_until_quiet(self) -> None:
        self.cluster.wait_until_ready()
        wait_for("all alerts to clear", lambda: self.prometheus.active() <= {BACKUP_OVERDUE})

    def assert_none_fired(self, start: float) -> None:
        self.wait_until_quiet()
        # Backups are only taken in the test of that alert.
        fired = self.prometheus.fired_since(start) - {BACKUP_OVERDUE}
        assert not fired, f"these alerts fired: {fired}"

    def rolling_restart(self) -> None:
        start, longest_s = time.time(), 0.0
        with load.working(self.cluster):
            # Twice, as for a new cluster secret.
            for node in self.cluster.nodes * 2:
                stopped = time.monotonic()
                self.cluster.stop(node)
                pending = ("QuartetNodeUnavailable", node.http_at)
                wait_for(f"{pending} to be pending", partial(self.is_active, pending))
                node.start()
                self.cluster.wait_until_ready()
                wait_for(f"{pending} to clear", partial(self.is_inactive, pending))
                longest_s = max(longest_s, time.monotonic() - stopped)
            if longest_s > RESTART_ALLOWANCE_S:
                raise Inconclusive(f"a restart took {longest_s * SPEEDUP:.0f} s of the alerts' time")
            self.assert_none_fired(start)

    def is_active(self, alert: Alert) -> bool:
        return alert in self.prometheus.active()

    def is_inactive(self, alert: Alert) -> bool:
        return not self.is_active(alert)

    def client_mistakes(self) -> None:
        self.cluster.change("SET", "shop:text", "text")
        self.wait_until_quiet()
        start = time.time()
        while time.time() < start + LONGEST_DELAY_S:
            for node in self.cluster.nodes:
                load.make_mistakes(node)
        assert self.prometheus.query('rate(quartet_requests_total{outcome="error"}[30s]) > 0')
        self.assert_none_fired(start)

    def fault(self, cause: Callable[[MonitoredCluster, Prometheus], Iterator[Expected]]) -> None:
        fired: set[Alert] = set()
        with load.working(self.cluster):
            for expected in cause(self.cluster, self.prometheus):
                self.wait_for(expected)
                fired |= expected.firing
            self.wait_until_quiet()
        self.proven |= {name for name, _ in fired}

    def wait_for(self, expected: Expected) -> None:
        wait_for(f"{expected.firing} to fire", lambda: expected.firing <= self.prometheus.firing())
        wrong = self.prometheus.firing().intersection(expected.silent)
        assert not wrong, f"{wrong} must not fire"

    def backups_stop(self) -> None:
        for _ in ["before the first backup", "after the backups have stopped"]:
            self.wait_for(Expected({BACKUP_OVERDUE}))
            with repeating([self.cluster.back_up], 1):
                wait_for("a backup to clear the alert", partial(self.is_inactive, BACKUP_OVERDUE))
        self.proven.add(BACKUP_OVERDUE[0])

    def every_alert_has_fired(self) -> None:
        assert not (errors := self.prometheus.rule_errors()), errors
        assert not (untested := alerts().keys() - self.proven), f"no fault has fired {untested}"

    def dashboard(self) -> None:
        def has_data(query: str) -> bool:
            for name, value in VARIABLES.items():
                query = query.replace(name, value)
            return any(math.isfinite(float(value)) for value in self.prometheus.history(query))

        queries = panel_queries()
        for selector, label in variable_queries():
            queries.append((label, f'{selector.removesuffix("}")}, {label}!=""}}'))
        empty = [f"{title}: {query}" for title, query in queries if not has_data(query)]
        assert not empty, "these queries returned no data:\n" + "\n".join(empty)
        print(f"{len(queries)} queries returned data")


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="*", help="the names of the tests to run; default: all")
    options = parser.parse_args()

    with ExitStack() as stack:
        cluster = MonitoredCluster(stack)
        suite = Suite(cluster, Prometheus(cluster, free_port()))
        tests: dict[str, Callable[[], None]] = {
            "unit_tests": unit_tests,
            "exporter": partial(exporter.check, cluster),
            "rolling_restart": suite.rolling_restart,
            "client_mistakes": suite.client_mistakes,
            **{fault.__name__: partial(suite.fault, fault) for fault in FAULTS},
            "backups_stop": suite.backups_stop,
            "every_alert_has_fired": suite.every_alert_has_fired,
            "dashboard": suite.dashboard,
        }
        if options.only - tests.keys():
            parser.error(f"the tests are {', '.join(tests)}")
        chosen = options.only or tests
        for name in chosen:
            with results.case(name):
                tests[name]()
            if results.failed:
                results.skipped = len(chosen) - results.passed - 1
                print_logs(cluster.directory.glob("*.log"))
                print(f"Active alerts: {suite.prometheus.active()}; firing: {suite.prometheus.firing()}")
                return


if __name__ == "__main__":
    run_suite(main)
