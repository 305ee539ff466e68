"""On loopback: the rate of reads, and the CPU time of loads that need no lease."""

import csv
import time
from argparse import Namespace
from collections.abc import Iterator
from functools import partial
from statistics import median
from typing import NamedTuple

from tests.holders.leases import Reads, askers, reads_at
from tests.lab import HOST, output

from .. import stores
from ..bursts import REST_S, seconds
from ..cpu_time import CpuReading, CpuTime, median_cpu
from ..measuring import bench, median_and_range, pick, table
from .clusters import MODES, alternate, on_loopback, percent, ratios, switch

KEYS = 100_000
READS = {
    "`GET`, 1 at each node": "-c 3",
    "`GET`, 64": "-c 64",
    "`GET`, 64, pipeline 16": "-c 64 --pipeline 16",
    "`MGET` of 10, 64 at one node": "MGET",
}
UNUSED = {"only `SET`, 64": "put", "`GET`, 64, follows slots": "get --follow-slots", "idle": ""}
# Long enough for the followers to get their leases.
WARMUP = "300ms"
# Requests of `redis-benchmark` for each second of `--span`.
MGET_REQUESTS = 40_000


class Burst(NamedTuple):
    rate: float
    cpu_us: CpuTime
    reads: Reads


def run_reads(options: Namespace, store: stores.Store, words: str, level: str, span: str) -> tuple[float, CpuTime]:
    """The rate, and the CPU time for one command in µs."""
    if words != "MGET":
        found = bench(options, store, f"--keys {KEYS} --no-fill --load get {words} --consistency {level} --warmup 0ms --for {span}")
        return found["rate"], CpuTime(found["cpu_us"], found["busiest_us"])
    name = "MGET" if level == "linearizable" else f"MGET@{level}"
    requests = round(MGET_REQUESTS * seconds(span))
    command = f"redis-benchmark -h {HOST} -p {store.ports[0]} -c 64 -n {requests} -r {KEYS} --csv {name}"
    before = CpuReading(store.processes)
    *_, row = csv.reader(output(*command.split(), *["key:__rand_int__"] * 10).splitlines())
    return float(row[1]), before.until_now().us_per(requests)


def read_burst(options: Namespace, store: stores.Store, words: str, variant: str) -> Burst:
    """`variant` is a mode or `sequential`."""
    assert store.cluster
    switch(store.cluster, "auto" if variant == "auto" else "off")
    level = "linearizable" if variant in MODES else variant
    run_reads(options, store, words, level, WARMUP)
    before = reads_at(store.cluster.nodes)
    rate, used_us = run_reads(options, store, words, level, options.span)
    return Burst(rate, used_us, reads_at(store.cluster.nodes).since(before))


def reads(options: Namespace) -> None:
    def row(name: str) -> list[object]:
        found = alternate(options.runs, ("off", "auto", "sequential"), partial(read_burst, options, store, READS[name]))
        rates = {variant: [it.rate for it in bursts] for variant, bursts in found.items()}
        total = Reads(*map(sum, zip(*(it.reads for it in found["auto"]), strict=True)))
        multiples = (median_and_range(ratios(rates["auto"], rates[other])) for other in ("sequential", "off"))
        return [name, percent(total.local_share), median(rates["auto"]), *multiples, *median_cpu(it.cpu_us for it in found["auto"])]

    with on_loopback(options) as store:
        bench(options, store, f"--keys {KEYS} --load fill")
        time.sleep(pick(options, REST_S, 0))
        table(["load, connections", "local", "ops/s", "× `sequential`", "× `off`", "CPU µs", "busiest node µs"], map(row, READS))


def cpu_us(options: Namespace, store: stores.Store, words: str, mode: str) -> float:
    """For one operation, or for one second without a load."""
    assert store.cluster
    switch(store.cluster, mode)
    if words:
        return float(bench(options, store, f"--keys {KEYS} --no-fill --load {words} --warmup 0ms --for {options.span}")["cpu_us"])
    time.sleep(pick(options, REST_S, 0))
    before_s, span_s = store.cpu_s(), 2 * seconds(options.span)
    time.sleep(span_s)
    return float(1e6 * (store.cpu_s() - before_s) / span_s)


def unused(options: Namespace) -> None:
    def rows() -> Iterator[list[object]]:
        assert store.cluster
        for name, words in UNUSED.items():
            found = alternate(options.runs, MODES, partial(cpu_us, options, store, words))
            yield [name, str(len(askers(store.cluster.nodes))), median(found["auto"]), median_and_range(ratios(found["auto"], found["off"]))]

    with on_loopback(options) as store:
        bench(options, store, f"--keys {KEYS} --load fill")
        table(["load, connections", "nodes that have asked", "CPU µs for an operation, or an idle second", "× `off`"], rows())
