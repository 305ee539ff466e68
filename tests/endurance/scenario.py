"""Takes one case through its phases: load, fault, failover, outage, return, recovery and convergence.

A phase that waits for the cluster ends when the cluster is in a certain state, not after a time.
"""

import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

from tests.lab import FARTHEST_HOST, LIMIT_S, Node, repeating, wait_for, words

from . import checks
from .bursts import bursts
from .cases import Case, Fault
from .checks import Finding, Moment, Timeline
from .client import Journal
from .cluster import CaseCluster, shard_tags
from .mix import mix
from .workload import Running, Setting

# The load runs for this part of the outage before it, and again after the recovery.
CALM_FRACTION = 1 / 4
# Leaders count as balanced when none has changed for this long.
STABLE_S = 5
# Under load, some weak writes are always unresolved. Older ones are a backlog.
BACKLOG_AGE_S = 3


def wait_until_stable(cluster: CaseCluster) -> None:
    cluster.wait_until_ready()

    def placement() -> list[object]:
        return [(it["leader"], it["replicas"], it["next"]) for it in cluster.nodes[0].status()["shards"]]

    def is_stable() -> bool:
        before = placement()
        time.sleep(STABLE_S)
        return placement() == before

    wait_for("the leaders to be balanced", is_stable)


class Scenario:
    def __init__(self, stack: ExitStack, cluster: CaseCluster, case: Case, outage_s: float, deadline_ms: int) -> None:
        self.stack, self.cluster = stack, cluster
        wait_until_stable(cluster)
        victim = cluster.nodes[FARTHEST_HOST - 1] if case.is_far else cluster.sequencer()
        majority = [node for node in cluster.nodes if node is not victim]
        self.setting = Setting(case, outage_s, deadline_ms, majority, victim, Journal())
        self.tags = shard_tags(victim)
        self.mix, self.bursts = mix(self.setting), bursts(self.setting)
        self.peak_data_bytes: dict[str, float] = defaultdict(float)
        self.backlog_bytes = 0.0
        self.began = time.monotonic()

    def moment(self, name: str) -> Moment:
        print(f"  {time.monotonic() - self.began:5.1f} s: {name}")
        successes = {client: client.successes for workload in self.mix for client in workload.clients}
        return Moment(time.monotonic(), self.cluster.network.carried_bytes(), self.setting.journal.usage, successes)

    def sample(self, node: Node) -> None:
        if node.process.poll() is None:
            # A returning node holds the majority's data in addition to the backlog that it has accepted.
            backlog_bytes = self.backlog_bytes if node is self.setting.victim else 0
            self.peak_data_bytes[node.name] = max(self.peak_data_bytes[node.name], node.metric("state_bytes") - backlog_bytes)

    def has_failed_over(self, node: Node) -> bool:
        """Whether a node has noticed the failure, and reaches the leader of every shard and the sequencer."""
        if node.metric("peer_heard") >= len(self.setting.majority):
            return False
        keys = [f"probe:{tag}:{node.name}" for tag in self.tags]
        with node.session("linearizable", self.setting.deadline_ms) as connection:
            replies = connection.pipeline([words("SET", key, 1) for key in keys])
            connection.require("MSET", *(word for key in keys for word in (key, 2)))
        return not any(reply.is_error for reply in replies)

    def has_recovered(self, node: Node) -> bool:
        return (
            node.status()["ready"]
            and node.metric("peer_heard") == len(self.setting.majority)
            and node.metric("oldest_unresolved_write_seconds") < BACKLOG_AGE_S
        )

    def endure(self) -> Timeline:
        setting, cluster = self.setting, self.cluster
        fault: Fault = setting.case.fault
        calm_s = CALM_FRACTION * setting.outage_s
        loaded = self.moment("the load begins")
        load = Running(self.mix, limit_s=2 * setting.outage_s + 4 * LIMIT_S)
        self.stack.callback(load.stop)
        time.sleep(calm_s)

        failed = self.moment(f"{setting.victim.name} is {fault.value}")
        cluster.begin(fault, setting.victim)
        try:
            wait_for("the failover", lambda: all(map(self.has_failed_over, setting.majority)))
            failed_over = self.moment("the majority serves every shard")
            extra = Running(self.bursts, limit_s=setting.outage_s + LIMIT_S)
            self.stack.callback(extra.stop)
            time.sleep(setting.outage_s)
            extra.join()
            if fault is Fault.CUT_OFF:
                self.backlog_bytes = setting.victim.metric("unresolved_write_bytes")
            returned = self.moment(f"{setting.victim.name} returns")
        finally:
            cluster.end(fault, setting.victim)

        wait_for("the recovery", lambda: all(map(self.has_recovered, (setting.victim, *setting.majority))))
        recovered = self.moment("the cluster has recovered")
        self.backlog_bytes = 0
        time.sleep(calm_s)
        load.stop()
        load.join()
        cluster.converge()
        return Timeline(loaded, failed, failed_over, returned, recovered, self.moment("the cluster has converged"))

    def findings(self) -> Iterator[Finding]:
        setting = self.setting
        with repeating([partial(self.sample, node) for node in self.cluster.nodes], 1, ignoring=(OSError,)):
            timeline = self.endure()
        yield from checks.errors(setting, timeline)
        yield from checks.progress(setting, timeline)
        yield from checks.memory(setting, self.peak_data_bytes)
        yield from checks.traffic(setting, timeline)
        yield from checks.replicas(setting)
        yield from checks.data(setting, timeline, [*self.mix, *self.bursts])
