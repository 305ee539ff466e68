"""A Prometheus server with a copy of the packaged configuration and alerts, in which time is short."""

import json
import os
import re
import shutil
import subprocess
import time
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

from tests.lab import HOST, LIMIT_S, ROOT, Process, wait_for

from .nodes import PASSWORD, MonitoredCluster
from .package import PACKAGE

TOOLS = Path(os.environ.get("PROMETHEUS_TOOLS", ROOT / "target/gate/prometheus/usr/bin")).resolve()
# Durations are divided by this.
SPEEDUP = 20
# The backup alert would still take over an hour, so durations in hours become seconds instead.
SCALED_UNIT_MS = {"s": 1000 // SPEEDUP, "m": 60_000 // SPEEDUP, "h": 1000}
DURATION = re.compile(r"(\[|offset |for: |interval: )(\d+)([smh])\b")
# It ignores proxies in the environment.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# The name of an alert, and its `instance` or `kind` if it has one.
Alert = tuple[str, str]


def scale(text: str) -> str:
    return DURATION.sub(lambda it: f"{it[1]}{int(it[2]) * SCALED_UNIT_MS[it[3]]}ms", text)


def promtool(*arguments: str) -> None:
    done = subprocess.run([TOOLS / "promtool", *arguments], cwd=PACKAGE, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def spawn(cluster: MonitoredCluster, program: str, options: list[str], **environment: str) -> None:
    """Starts a program that runs until the cluster is removed."""
    cluster.stack.enter_context(Process([TOOLS / program, *options], cluster.directory / f"{program}.log", env=environment))


def configure(cluster: MonitoredCluster, directory: Path) -> Path:
    directory.mkdir()
    shutil.copy(cluster.ca, directory / "quartet-ca.crt")
    (directory / "quartet-password").write_text(PASSWORD)
    (directory / "alerts.yml").write_text(scale((PACKAGE / "alerts.yml").read_text()))
    example = scale((PACKAGE / "prometheus.yml").read_text())
    targets = json.dumps([node.http_at for node in cluster.nodes])
    config, count = re.subn(r"targets: \[.*\]", f"targets: {targets}", example)
    assert count == example.count("targets:") == 1, "the example must have one list of targets"
    (directory / "prometheus.yml").write_text(config)
    return directory / "prometheus.yml"


class Prometheus:
    def __init__(self, cluster: MonitoredCluster, port: int) -> None:
        self.url = f"http://{HOST}:{port}/api/v1"
        self.started = time.time()
        config = configure(cluster, cluster.directory / "prometheus")
        promtool("check", "config", str(config))
        options = [f"--config.file={config}", f"--storage.tsdb.path={config.parent / 'data'}"]
        options += [f"--web.listen-address={HOST}:{port}"]
        options += [f"--query.lookback-delta={300 // SPEEDUP}s"]
        spawn(cluster, "prometheus", options)
        wait_for("a scrape of all nodes", lambda: len(self.query("up == 1")) == 3)

    def get(self, path: str, **parameters: str | float) -> dict[str, Any]:
        url = f"{self.url}/{path}?{urllib.parse.urlencode(parameters)}"
        with HTTP.open(url, timeout=LIMIT_S) as response:
            return dict(json.load(response)["data"])

    def query(self, expression: str) -> list[dict[str, Any]]:
        return list(self.get("query", query=expression)["result"])

    def history(self, expression: str) -> list[str]:
        """The values of all series of the expression since the server started."""
        reply = self.get("query_range", query=expression, start=self.started, end=time.time(), step=2)
        return [value for series in reply["result"] for _, value in series["values"]]

    def active(self) -> set[Alert]:
        """The alerts that are pending or firing."""
        return {identify(alert["labels"]) for alert in self.get("alerts")["alerts"]}

    def firing(self) -> set[Alert]:
        alerts = self.get("alerts")["alerts"]
        return {identify(alert["labels"]) for alert in alerts if alert["state"] == "firing"}

    def fired_since(self, start: float) -> set[Alert]:
        window_ms = int((time.time() - start) * 1000) + 1
        series = self.query(f'ALERTS{{alertstate="firing"}}[{window_ms}ms]')
        return {identify(it["metric"]) for it in series}

    def rule_errors(self) -> list[str]:
        rules = [rule for group in self.get("rules")["groups"] for rule in group["rules"]]
        return [f"{rule['name']}: {rule['lastError']}" for rule in rules if rule.get("lastError")]


def identify(labels: dict[str, str]) -> Alert:
    return labels["alertname"], labels.get("instance", labels.get("kind", ""))
