"""Pipelined commands on one and three nodes next to one Redis, and the latency of a plain client beside them."""

import csv
import subprocess
import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import ExitStack
from statistics import median
from typing import NamedTuple

from tests.lab import HOST, output

from . import stores
from .bursts import REST_S, seconds
from .cpu_time import CpuReading, CpuTime, median_cpu
from .measuring import bench, bench_command, median_and_range, pick, table

MIX = "b --distribution uniform"
# Requests of `redis-benchmark` for each second of `--span`.
HGET_REQUESTS = 1_000_000


class Row(NamedTuple):
    name: str
    nodes: int
    # What follows `--load`, or `HGET`, which `redis-benchmark` sends.
    load: str
    level: str = "linearizable"
    is_cache: bool = False


ROWS = [
    Row("one node, GET", 1, "get"),
    Row("one node, 95 % GET", 1, MIX),
    Row("one node, SET", 1, "put"),
    Row("one node, GET in a cache", 1, "get", is_cache=True),
    Row("one node, HGET", 1, "HGET"),
    Row("three nodes, GET", 3, "get"),
    Row("three nodes, GET, sequential", 3, "get", "sequential"),
    Row("three nodes, 95 % GET, sequential", 3, MIX, "sequential"),
]


def key_count(options: Namespace) -> int:
    return int(pick(options, 100_000, 1000))


def hash_command(options: Namespace, store: stores.Store, requests: int, *words: str) -> float:
    """Sends a command for random hashes, and returns its rate."""
    command = f"redis-benchmark -h {HOST} -p {store.ports[0]} -c 64 -P 16 -n {requests} -r {key_count(options)} --csv"
    *_, row = csv.reader(output(*command.split(), *words).splitlines())
    return float(row[1])


def fill(options: Namespace, store: stores.Store) -> None:
    if store.cluster:
        store.cluster.wait_for_newest_protocol()
    bench(options, store, f"--keys {key_count(options)} --load fill")
    if len(store.ports) == 1:
        with stores.connect(store.ports[0]) as connection:
            for first in range(0, key_count(options), 1000):
                connection.require_all([["HSET", f"hash:{key:012}", "field", "v" * 100] for key in range(first, first + 1000)])


def burst(options: Namespace, store: stores.Store, row: Row) -> tuple[float, CpuTime]:
    """The rate, and the CPU time of the store for one command in µs."""
    with stores.connect(store.ports[0]) as connection:
        limit = ["maxmemory-policy", "allkeys-lru", "maxmemory", "1gb"] if row.is_cache else ["maxmemory-policy", "noeviction", "maxmemory", "0"]
        connection.require("CONFIG", "SET", *limit)
    if row.load == "HGET":
        requests = round(HGET_REQUESTS * seconds(options.span))
        before = CpuReading(store.processes)
        rate = hash_command(options, store, requests, "HGET", "hash:__rand_int__", "field")
        return rate, before.until_now().us_per(requests)
    level = f"--consistency {row.level}" * (store.kind == "quartet")
    found = bench(options, store, f"--keys {key_count(options)} --no-fill --pipeline 16 --warmup 200ms --for {options.span} --load {row.load} {level}")
    return found["rate"], CpuTime(found["cpu_us"], found["busiest_us"])


def plain_client_us(options: Namespace, store: stores.Store) -> tuple[float, float]:
    """The median and the 99th percentile of one client's GET, beside 16 connections with pipelines of 256."""
    keys = f"--keys {key_count(options)} --no-fill --load get"
    span_ms = round(2000 * seconds(options.span)) + 600
    with subprocess.Popen(bench_command(options, store, f"{keys} -c 16 --pipeline 256 --warmup 0ms --for {span_ms}ms"), stdout=subprocess.DEVNULL) as others:
        found = bench(options, store, f"{keys} -c 1 --warmup 300ms --for {options.span}")
    if others.returncode:
        raise SystemExit(f"the pipelining clients ended with exit code {others.returncode}")
    return found["p50_us"], found["p99_us"]


def pipelined(options: Namespace) -> None:
    binaries = {"Quartet": options.quartet, **options.before}
    latencies: list[list[object]] = []

    def rows(nodes: int) -> Iterator[list[object]]:
        with ExitStack() as stack:
            ours = [stack.enter_context(stores.quartet(binary, count=nodes, flags="--cores 1", first_node=3 * at)) for at, binary in enumerate(binaries.values())]
            contestants = [*ours, stack.enter_context(stores.redis(more="--save '' --auto-aof-rewrite-percentage 0"))]
            for store in contestants:
                fill(options, store)
            time.sleep(pick(options, REST_S, 0))
            for row in (it for it in ROWS if it.nodes == nodes):
                print(row.name, file=sys.stderr)
                *own, redis = zip(*([burst(options, store, row) for store in contestants] for _ in range(options.runs)), strict=True)
                ratios = [median_and_range([one[0] / other[0] for one, other in zip(bursts, redis, strict=True)]) for bursts in own]
                cpu_us = [median_cpu(used for _, used in bursts) for bursts in (*own, redis)]
                # Redis is one process, so it needs no column for its busiest node.
                yield [row.name, median(rate for rate, _ in own[0]), *ratios, *(it.total for it in cpu_us), *(it.busiest for it in cpu_us[:-1])]
            runs = [[plain_client_us(options, store) for store in ours] for _ in range(options.runs)]
            latencies.extend([f"{who}, {nodes}", *(median(run[at][figure] for run in runs) for figure in (0, 1))] for at, who in enumerate(binaries))

    head = ["64 connections, pipeline 16", "ops/s", *(f"{who}, × Redis" for who in binaries), *(f"CPU µs, {who}" for who in (*binaries, "Redis"))]
    head += [f"busiest node µs, {who}" for who in binaries]
    table(head, (row for nodes in (1, 3) for row in rows(nodes)))
    table(["GET beside deep pipelines; nodes", "p50 µs", "p99 µs"], latencies)
