"""What the writes of other leaders pay for a holder that fails, restarts, or half works.

Leaders remember a holder's delays for a minute, so each fault with leases gets a new cluster.
"""

import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median, quantiles
from typing import NamedTuple

from tests.holders.leases import reads_at, waited_s
from tests.lab import Cluster, Node, frozen, repeating
from tests.sick import cluster as sick

from ..measuring import pick, table
from .clusters import MODES, NODES, SHARDS, alternate, on_loopback, on_network, percent, switch
from .probes import Writers, led_tags, probed

FAULT_S = 2
# A write that takes longer counts as a pause. A lease has at least 75 ms left when its holder fails.
PAUSE_MS = 50
# A write that takes longer counts as held back.
HELD_MS = 10
LOOP = "for i = 1, tonumber(ARGV[1]) do end"

# Prepares a fault of the victim, and returns the function that causes it and waits for `FAULT_S`.
Failure = Callable[[Cluster], Callable[[], object]]


class Pauses(NamedTuple):
    longest_ms: float
    # The most that one leader had.
    number: int
    # The longest write to the victim's own shards.
    own_ms: float


def pauses(cluster: Cluster, victim: Node, mode: str, fault: Callable[[], object]) -> Pauses:
    with probed(cluster, victim, mode) as writers:
        first_s = time.monotonic()
        fault()
        span = first_s, time.monotonic()
    times_ms = [writer.times_ms(*span) for writer in writers.others]
    return Pauses(max(map(max, times_ms)), max(sum(ms > PAUSE_MS for ms in its) for its in times_ms), max(writers.victim.times_ms(*span)))


def lasting(begin: Callable[[], object]) -> Callable[[], None]:
    def fault() -> None:
        begin()
        time.sleep(FAULT_S)

    return fault


def pause(node: Node, span_s: float) -> None:
    with frozen(node.process.pid):
        time.sleep(span_s)


def slow_command(cluster: Cluster) -> Callable[[], object]:
    """A script that only reads runs at its shard's leader alone."""
    command, iterations = ("EVAL_RO", LOOP, 1, led_tags(cluster.victim)[0]), 20_000_000
    before_s = cluster.victim.process.cpu_s()
    cluster.victim.run((*command, iterations))
    return partial(cluster.victim.run, (*command, round(iterations * FAULT_S / (cluster.victim.process.cpu_s() - before_s))))


FAILURES: dict[str, Failure] = {
    "is killed": lambda cluster: lasting(cluster.victim.kill),
    "is paused": lambda cluster: partial(pause, cluster.victim, FAULT_S),
    "is cut off": lambda cluster: lasting(cluster.isolate),
    "runs a command of 2 s": slow_command,
}
PAUSES_HEAD = ["others' longest write, ms", "with `off`", f"pauses over {PAUSE_MS} ms", "own shards' longest, ms", "with `off`"]


def pause_cells(found: dict[str, list[Pauses]]) -> list[str]:
    def spread(values: list[float]) -> str:
        return f"{median(values):,.0f} ({min(values):,.0f} to {max(values):,.0f})"

    others, own = ([spread([getattr(it, figure) for it in found[mode]]) for mode in MODES] for figure in ("longest_ms", "own_ms"))
    return [*others, str(max(it.number for it in found["auto"])), *own]


def failures(options: Namespace) -> None:
    def measure(failure: Failure, mode: str) -> Pauses:
        with on_loopback(options, "--allow-faults --script-budget 40000000000") as store:
            assert store.cluster
            switch(store.cluster, mode)
            return pauses(store.cluster, store.cluster.victim, mode, failure(store.cluster))

    rows = ([name, *pause_cells(alternate(min(options.runs, 3), MODES, partial(measure, failure)))] for name, failure in FAILURES.items())
    table(["a holder", *PAUSES_HEAD], rows)


def restart(options: Namespace) -> None:
    def restart_node(cluster: Cluster, node: Node) -> None:
        cluster.stop(node)
        cluster.resume(node)
        cluster.wait_for_balance()

    with on_loopback(options) as store:
        assert (cluster := store.cluster)
        found = {}
        for mode in MODES:
            switch(cluster, mode)
            found[mode] = [pauses(cluster, node, mode, partial(restart_node, cluster, node)) for node in cluster.nodes]
    table(["each node in turn", *PAUSES_HEAD], [["restarts", *pause_cells(found)]])


def others_ms(writers: Writers, first_s: float, last_s: float) -> list[float]:
    return [ms for writer in writers.others for ms in writer.times_ms(first_s, last_s)]


def slow_disk(options: Namespace) -> None:
    """Only the first seconds count, because a node that is marked as slow gets no lease."""

    def row(mode: str) -> list[object]:
        with sick.start(NODES, "--cores=1", binary=Path(options.quartet)) as cluster:
            cluster.wait_for_balance()
            switch(cluster, mode)
            with probed(cluster, cluster.victim, mode) as writers, sick.slow_disk(cluster.victim, 200):
                before, first_s = reads_at([cluster.victim]), time.monotonic()
                time.sleep(FAULT_S)
                reads, last_s = reads_at([cluster.victim]).since(before), time.monotonic()
        times_ms = others_ms(writers, first_s, last_s)
        return [f"`{mode}`", percent(reads.local_share), median(times_ms), quantiles(times_ms, n=100)[-1], max(times_ms)]

    table(["a holder's fsync takes 200 ms", "local at it", "others' writes, p50 ms", "p99 ms", "longest"], map(row, MODES))


def unsteady(options: Namespace) -> None:
    settling_s, span_s = pick(options, 30, 2), pick(options, 30, 2)

    def rows() -> Iterator[list[object]]:
        for name, is_lossy in (("pauses for 50 ms each second", False), ("loses 5 % of its packets", True)):
            with on_network(options, SHARDS) as (cluster, network), ExitStack() as stack:
                # Reads that other nodes forward to the victim would only load the relay.
                writers = stack.enter_context(probed(cluster, cluster.victim, "auto", is_only_holder=True))
                if is_lossy:
                    network.isolate(cluster.victim.host, share=0.05)
                else:
                    stack.enter_context(repeating([partial(pause, cluster.victim, 0.05)], 1))
                yield [name, *(cell for period_s in (settling_s, span_s) for cell in held_back(cluster, writers, period_s))]

    columns = ["waited", f"in writes over {HELD_MS} ms", "local at it"]
    table(["a holder", *(f"{period}: {column}" for period in (f"first {settling_s} s", f"next {span_s} s") for column in columns)], rows())


def held_back(cluster: Cluster, writers: Writers, period_s: float) -> list[str]:
    """Shares of the coming period. Each leader has one writer, so its shards' waits do not overlap."""
    before_s, before, first_s = waited_s(cluster.majority, cluster.victim_id), reads_at([cluster.victim]), time.monotonic()
    time.sleep(period_s)
    slow_s = sum(ms for ms in others_ms(writers, first_s, time.monotonic()) if ms > HELD_MS) / 1000
    shares = (it / period_s / len(cluster.majority) for it in (waited_s(cluster.majority, cluster.victim_id) - before_s, slow_s))
    return [*map(percent, shares), percent(reads_at([cluster.victim]).since(before).local_share)]
