"""Clusters that stay up and take turns, and what a short burst of load costs each of them.

A machine's speed drifts within minutes, so only bursts of the same round are compared. A burst has
no warm-up, because the counters are read before and after the generator runs.
"""

import csv
import json
import re
import sys
import time
from argparse import Namespace
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.lab import HOST, Cluster, output

from . import stores
from .cpu_time import CpuReading, CpuTime
from .loads import LARGE_VALUES, LIMITER, BenchLoad, CommandLoad, Load
from .measuring import bench_command, pick

NODES = 3
# Groups send heartbeats for two seconds after a load, which would slow the next cluster.
REST_S = 2.2
# A column, its metric, and the number of nodes that count the same event.
METRICS = [
    ("fsyncs", "log_sync_duration_seconds_count", 1),
    ("turns", "worker_turns_total", 1),
    ("pumps", "group_pumps_total", 1),
    ("forwards", "forwarded_writes_total", 1),
    ("entries", "applied_entries", NODES),
    ("frames", "peer_frames_received_total", 1),
]
COSTS = ["switches", "packets", *(column for column, _, _ in METRICS)]


class Burst(NamedTuple):
    rate: float
    # Per request.
    cpu_us: CpuTime
    # Those of `COSTS` that the build reports, per request.
    costs: dict[str, float]


# The bursts of each load and contestant, in the order of the rounds.
Results = dict[Load, dict[str, list[Burst]]]


def sent_packets() -> int:
    """The TCP segments of all programs in this network namespace."""
    names, values = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines() if line.startswith("Tcp:"))
    return int(values[names.index("OutSegs")])


def context_switches(pid: int) -> int:
    statuses = "".join(path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(map(int, re.findall(r"ctxt_switches:\s*(\d+)", statuses)))


def seconds(span: str) -> float:
    if not (found := re.fullmatch(r"(\d+)(m?)s", span)):
        raise SystemExit(f"invalid --span {span!r}; expected a time such as 1s or 500ms")
    return int(found[1]) / (1000 if found[2] else 1)


class Contestant:
    """A running cluster. Both generators exit with an error if a request fails, which ends the run."""

    def __init__(self, options: Namespace, store: stores.Store) -> None:
        assert store.cluster
        self._options, self._store = options, store
        self._cluster: Cluster = store.cluster
        self._keys: int = pick(options, 100_000, 1000)

    def fill(self) -> None:
        self._cluster.wait_for_newest_protocol()
        for node in self._cluster.nodes:
            node.run(["SCRIPT", "LOAD", LIMITER])
        self._bench("fill")
        self.rest()

    def rest(self) -> None:
        time.sleep(pick(self._options, REST_S, 0))

    def resident_bytes(self) -> float:
        """The mean of the nodes."""
        return float(self._store.resident_bytes() / NODES)

    def nodes_with_huge_pages(self) -> int:
        """The nodes that have not disabled transparent huge pages for themselves."""
        return sum("THP_enabled:\t1" in Path(f"/proc/{node.process.pid}/status").read_text() for node in self._cluster.nodes)

    def burst(self, load: Load) -> Burst:
        # Whether the client's node leads matters, so it must not be left to chance.
        port = min(self._cluster.nodes, key=lambda node: node.metric("leaderships")).ports[0]
        # In this order, the kernel's counters leave out the scrapes.
        before = self._metrics() | self._kernel_counters()
        cpu_before = CpuReading(self._store.processes)
        if isinstance(load, BenchLoad):
            requests, rate = self._bench(f"{load.words} --no-fill --warmup 0ms --for {self._options.span}")
        else:
            requests, rate = self._redis_benchmark(load, port)
        cpu_us = cpu_before.until_now().us_per(requests)
        after = self._kernel_counters() | self._metrics()
        if not requests and not self._options.quick:
            raise SystemExit(f"no request of '{load.name}' completed; raise --span")
        self._cluster.converge()
        return Burst(rate, cpu_us, {name: (after[name] - before[name]) / max(requests, 1) for name in before})

    def _bench(self, words: str) -> tuple[int, float]:
        keys = "" if "--keys" in words else f"--keys {self._keys}"
        found = json.loads(output(*bench_command(self._options, self._store, f"{keys} --load {words}"), limit_s=None))
        return sum(kind["count"] for kind in found["latencies"].values()), found["ops_per_s"]

    def _redis_benchmark(self, load: CommandLoad, port: int) -> tuple[int, float]:
        requests = round(load.requests * seconds(self._options.span))
        words = f"redis-benchmark -h {HOST} -p {port} -c 64 -n {requests} -r {self._keys} --csv {load.words}"
        *_, row = csv.reader(output(*words.split()).splitlines())
        return requests, float(row[1])

    def _kernel_counters(self) -> dict[str, float]:
        switches = sum(context_switches(node.process.pid) for node in self._cluster.nodes)
        return {"switches": switches, "packets": sent_packets()}

    def _metrics(self) -> dict[str, float]:
        text = "".join(node.get("/metrics") for node in self._cluster.nodes)
        return {
            column: sum(map(float, values)) / copies
            for column, metric, copies in METRICS
            if (values := re.findall(rf"^quartet_{metric} (\S+)$", text, re.MULTILINE))
        }


@contextmanager
def contestants(options: Namespace, variants: dict[str, tuple[str, int]]) -> Iterator[dict[str, Contestant]]:
    """Starts and fills a cluster for each pair of a binary and a number of shards."""
    with ExitStack() as stack:
        found = {}
        for at, (who, (binary, shards)) in enumerate(variants.items()):
            found[who] = Contestant(options, stack.enter_context(stores.quartet(binary, shards, NODES, first_node=NODES * at)))
            found[who].fill()
        yield found


def alternate(clusters: dict[str, Contestant], loads: Sequence[Load], rounds: int) -> Results:
    """In each round, one cluster after the other runs all loads and rests."""
    results: Results = defaultdict(lambda: defaultdict(list))
    # Large values replace those that the other loads read, so their rounds come last.
    phases: list[list[Load]] = [[it for it in loads if it != LARGE_VALUES], [it for it in loads if it == LARGE_VALUES]]
    for phase in filter(None, phases):
        for number in range(rounds):
            print(f"round {number + 1} of {rounds}, from '{phase[0].name}'", file=sys.stderr)
            for who in reversed(clusters) if number % 2 else clusters:
                for load in phase:
                    results[load][who].append(clusters[who].burst(load))
                clusters[who].rest()
    return results
