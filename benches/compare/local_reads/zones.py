"""Reads and writes of clients that are next to their nodes, while the links between nodes are delayed."""

import json
from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import fmean, median
from typing import Any, NamedTuple

from tests.holders.leases import Reads, askers, reads_at
from tests.lab import Cluster, Node, output

from ..bursts import seconds
from ..cpu_time import CpuReading, CpuTime, median_cpu
from ..measuring import median_and_range, pick, table
from .clusters import MODES, SHARDS, alternate, client_at, on_network, percent, ratios, switch

KEYS = 100_000
# What each node's client sends. Sixteen connections at each node saturate two CPUs, and two do not.
# At a fixed rate, both modes have the same writes.
YCSB_B = {"2 connections": "--load b -c 2", "16 connections": "--load b -c 16", "3,000 a second": "--load b -c 16 --rate 3000"}


class Burst(NamedTuple):
    # The report of each node's client.
    reports: list[dict[str, Any]]
    reads: Reads
    # For one operation, whether a read or a write.
    cpu_us: CpuTime

    def rate(self) -> float:
        return float(sum(report["ops_per_s"] for report in self.reports))

    def ms(self, kind: str, figure: str) -> float:
        """The mean of the nodes. A percentile of all requests would shift with each node's share of them."""
        return fmean(report["latencies"][kind][f"{figure}_us"] for report in self.reports) / 1000


def run_at(nodes: Sequence[Node], words: str) -> list[dict[str, Any]]:
    def run(node: Node) -> dict[str, Any]:
        return dict(json.loads(node.host.inside(lambda: output(*client_at(node, words)))))

    with ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(run, nodes))


def burst(options: Namespace, cluster: Cluster, nodes: Sequence[Node], words: str, span_s: float, mode: str) -> Burst:
    switch(cluster, mode)
    words += f" --keys {pick(options, KEYS, 1000)} --no-fill --warmup 0ms"
    run_at(nodes, f"{words} --for 300ms")
    before = reads_at(nodes)
    cpu_before = CpuReading(node.process for node in cluster.nodes)
    reports = run_at(nodes, f"{words} --for {round(1000 * span_s)}ms")
    cpu_us = cpu_before.until_now().us_per(sum(report["latencies"]["all"]["count"] for report in reports))
    return Burst(reports, reads_at(nodes).since(before), cpu_us)


def ycsb_row(name: str, found: dict[str, list[Burst]]) -> list[object]:
    def cells(figure: Callable[[Burst], float]) -> list[object]:
        auto, off = ([figure(it) for it in found[mode]] for mode in MODES)
        return [median(auto), median_and_range(ratios(auto, off))]

    total = Reads(*map(sum, zip(*(it.reads for it in found["auto"]), strict=True)))
    writes = [*cells(lambda it: it.ms("writes", "p50")), *cells(lambda it: it.ms("writes", "p99"))]
    return [name, percent(total.local_share), *cells(Burst.rate), *writes, *median_cpu(it.cpu_us for it in found["auto"])]


def zones(options: Namespace) -> None:
    span_s, notes = seconds(options.span), []

    def rows(shards: int) -> Iterator[list[object]]:
        with on_network(options, shards) as (cluster, _):
            run_at(cluster.nodes[:1], f"--keys {pick(options, KEYS, 1000)} --load fill")
            if shards == 1:
                notes.append(one_get(options, cluster))
            for name, words in YCSB_B.items():
                found = alternate(options.runs, MODES, partial(burst, options, cluster, cluster.nodes, words, 2 * span_s))
                yield ycsb_row(f"{shards}, {name}", found)

    head = ["YCSB B: shards, load at each node", "local", "ops/s", "× `off`", "write p50 ms", "× `off`", "write p99 ms", "× `off`", "CPU µs", "busiest node µs"]
    table(head, (row for shards in (SHARDS, 1) for row in rows(shards)))
    print(*notes, end="\n\n")


def one_get(options: Namespace, cluster: Cluster) -> str:
    def at_a_follower(mode: str) -> Burst:
        # The leader can change between runs.
        follower = next(node for node in cluster.nodes if (status := node.status())["shards"][0]["leader"] not in (None, status["node"]))
        return burst(options, cluster, [follower], "--load get -c 1", seconds(options.span) / 2, mode)

    found = alternate(options.runs, MODES, at_a_follower)
    auto, off = (median(it.ms("all", "p50") for it in found[mode]) for mode in MODES)
    return f"The median `GET` of one client at a follower takes {auto:.3f} ms, and {off:.3f} ms with `off`."


def regions(options: Namespace) -> None:
    with on_network(options, 1, is_far=True) as (cluster, _):
        run_at(cluster.nodes, f"--load get -c 16 --rate 50 --no-fill --warmup 0ms --for {pick(options, 5, 1)}s")
        reads = reads_at(cluster.nodes)
        print(f"In three regions, {len(askers(cluster.nodes))} nodes have asked for a lease. Followers have served {reads.served} of {reads.total} reads.\n")
