"""A head office whose shops all go offline, restart, and return.

The office must serve every level without an error. Each shop must sell throughout, except while its
own nodes restart. Afterwards every node must have the right totals.

A strong session that reads the shops' sales depends on them. It waits until the office notices an
outage, and until a backlog is resolved, so only such sessions get a longer deadline.
"""

import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing
from dataclasses import replace

from cases import Case
from checks import Finding
from client import Client, Journal
from cluster import Cluster, Node
from resp import Connection, words
from scenario import CALM_FRACTION, wait_until_stable
from waiting import LIMIT_S, wait_until
from workload import Counters, Defect, Running, Setting, Side, Workload

STRONG_LEVELS, WEAK_LEVELS = ("linearizable", "sequential"), ("causal", "eventual")
PRODUCTS = 40
TOTAL = "sold"
DEPENDENT_DEADLINE_MS = 15_000


class Sales(Workload):
    """Counts each sale for its till and product, and in a total that tills share."""

    name = "sales"
    interval_s = 0.1

    def __init__(self, setting: Setting, side: Side, level: str, total: str = TOTAL) -> None:
        self.sides, self.level, self.total = (side,), level, total
        super().__init__(setting)
        self.counters, self.totals = Counters(), Counters()
        self.misread: list[Defect] = []

    def step(self, client: Client, number: int) -> None:
        key = f"{self.total}:{client.node.name}:{self.level}:{number % PRODUCTS}"
        self.counters.record(client, key, None, client.call("INCR", key))
        self.totals.record(client, self.total, None, client.call("INCR", self.total))
        client.call("GET", f"price:{number % PRODUCTS}")
        if self.level == "linearizable" and self.total != TOTAL:
            client.pipeline([words("MULTI"), *(words("SET", f"price:{(number + step) % PRODUCTS}", number) for step in (0, 1)), words("EXEC")])
        seen, sold = client.call("GET", key), self.counters.acknowledged[client, key, None]
        if seen and int(seen.data or 0) < sold and self.level != "eventual":
            self.misread.append(Defect(client, "hidden", key, f"it was read as {seen} after {sold} sales"))

    def verify(self, reader: Connection) -> Iterable[Defect]:
        return [*self.misread, *self.counters.verify(reader)]


class HeadOffice:
    def __init__(self, stack: ExitStack, cluster: Cluster, case: Case, outage_s: float, deadline_ms: int) -> None:
        self.stack, self.cluster, self.outage_s, self.journal = stack, cluster, outage_s, Journal()
        self.office, self.shops = cluster.nodes[: -case.joiners], cluster.nodes[-case.joiners :]
        wait_until_stable(cluster)
        # Silent shops must keep their replicas beyond this time.
        cluster.configure("--stable-reads=on", "--replace-after=5s")
        wait_until("stable reads", lambda: all(node.status()["stable_reads"]["status"] == "on" for node in cluster.nodes))
        settings = [Setting(case, outage_s, deadline_ms, self.office, shop, self.journal) for shop in self.shops]
        self.sales = [Sales(settings[0], Side.MAJORITY, level) for level in WEAK_LEVELS]
        self.sales += [Sales(settings[0], Side.MAJORITY, level, "ordered") for level in STRONG_LEVELS]
        dependent = replace(settings[0], deadline_ms=max(deadline_ms, DEPENDENT_DEADLINE_MS), majority=self.office[:1])
        self.sales += [Sales(dependent, Side.MAJORITY, level) for level in STRONG_LEVELS]
        self.sales += [Sales(setting, Side.VICTIM, "causal") for setting in settings]
        # For each shop's region, when its requests may fail.
        self.restarts: dict[int, tuple[float, float]] = {}
        self.returned = 0.0

    def placement(self) -> list[object]:
        return [(it["replicas"], it["followers"]) for it in self.office[0].status()["shards"]]

    def successes(self) -> dict[Client, int]:
        return {client: client.successes for workload in self.sales for client in workload.clients}

    def restart(self, region: int) -> None:
        """Kills the nodes of a shop under load, and waits until they serve all shards again."""
        nodes, began = [node for node in self.shops if node.host.region == region], time.monotonic()

        def serves(node: Node) -> bool:
            with closing(node.connect()) as connection:
                return not any(reply.is_error for reply in connection.pipeline([words("GET@causal", tag) for tag in node.tags()]))

        for node in nodes:
            node.kill()
            node.start()
        wait_until("a shop to restart", lambda: all(map(serves, nodes)))
        self.restarts[region] = began, time.monotonic()

    def outage(self) -> Iterator[Finding]:
        regions, placement = sorted({node.host.region for node in self.shops}), self.placement()
        print("  every shop is cut off")
        self.cluster.network.isolate_regions(*regions)
        try:
            for phase in ("before", "after"):
                before = self.successes()
                time.sleep(self.outage_s / 2)
                for client in (client for client, count in self.successes().items() if count == before[client]):
                    yield Finding(f"no progress {phase} the restart", f"{client.node.name} at {client.level}")
                for region in regions if phase == "before" else []:
                    self.restart(region)
            if self.placement() != placement:
                yield Finding("replicas have moved", f"from {placement} to {self.placement()}")
        finally:
            print("  the shops return")
            self.returned = time.monotonic()
            self.cluster.network.isolate_regions()

    def errors(self) -> Iterator[Finding]:
        for error in self.journal.errors:
            began, ended = self.restarts.get(error.client.node.host.region, (0, 0))
            if error.received < began or error.sent > ended:
                place = "the office" if error.client.node in self.office else "a shop"
                yield Finding(f"{error.client.level} at {place}: {error.code}", f"{error.client.node.name}, {error.sent - self.returned:+.1f} s from the return: {error.text}")

    def totals(self) -> Iterator[Finding]:
        least = sum(it.totals.acknowledged.total() for it in self.sales if it.total == TOTAL)
        most = sum(it.totals.sent.total() for it in self.sales if it.total == TOTAL)
        print(f"  {least} sales were acknowledged, and {most - least} failed")
        for node in self.cluster.nodes:
            with closing(node.connect()) as reader:
                reader.require("CONSISTENCY", "linearizable", "DEADLINE", 60_000)
                total = int(reader.require("GET", TOTAL).data)
                if not least <= total <= most:
                    yield Finding("the total is wrong", f"{node.name} has {total}, and not {least} to {most}")
                # The session has seen the total, so the region's own replicas are current.
                reader.require("CONSISTENCY", "sequential", "DEADLINE", 60_000)
                for defect in (defect for workload in self.sales for defect in workload.verify(reader)):
                    yield Finding(f"sales are {defect.kind}", f"at {node.name}, {defect.key}: {defect.detail}")
            if count := node.metric("state_differences_total"):
                yield Finding("replicas differ", f"{node.name} has found {count:.0f} differences")

    def findings(self) -> Iterator[Finding]:
        load = Running(self.sales, limit_s=2 * self.outage_s + 4 * LIMIT_S)
        self.stack.callback(load.stop)
        time.sleep(CALM_FRACTION * self.outage_s)
        yield from self.outage()
        time.sleep(CALM_FRACTION * self.outage_s)
        load.stop()
        load.join()
        wait_until("all sales to be resolved", lambda: not any(node.status()["undecided"] for node in self.cluster.nodes))
        with closing(self.office[0].connect()) as connection:
            # It is later than every sale.
            connection.require("INCRBY", TOTAL, 0)
        yield from self.errors()
        yield from self.totals()
