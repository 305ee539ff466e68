"""Measures Quartet against Redis and etcd, and prints the tables of docs/reference/benchmarks.md.

The stores alternate. A figure is the median of the runs, and a ratio is the median of the ratios
within each run. BENCH_DIR sets the directory for the data (default /var/tmp), and BENCH_PORT the
first of up to 200 ports (default 17400).
"""

import argparse
import datetime
import os
import platform
import shutil
import sys
from collections import defaultdict
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median

if not __package__:
    # The manual starts this program by its path, which gives it no package to import from.
    os.environ["PYTHONPATH"] = str(Path(__file__).resolve().parents[2])
    os.execv(sys.executable, [sys.executable, "-m", "benches.compare", *sys.argv[1:]])

from tests.lab import raise_file_limit, unwind_on_sigterm

from . import stores
from .applications import applications
from .bigset import bigset
from .cache import cache
from .costs import background, idle, size
from .counts import counts, shards
from .cpu import cpu
from .disk import disk
from .documents import documents
from .encryption import encryption
from .failover import failover
from .large import large
from .levels import levels
from .limit import limit
from .loads import LOADS
from .local_reads import PARTS, local_reads
from .measuring import bench, sync_us, table
from .memory import memory
from .overload import overload
from .partitions import SHAPES, partitions
from .pipelined import pipelined
from .profiling import profile
from .recovery import recovery
from .regions import regions
from .shapes import add_shape_arguments
from .transactions import add_arguments, transactions
from .watches import watches


def speed(options):
    contestants = {"Quartet": lambda: stores.quartet(options.quartet), "Redis": stores.redis, "Redis, WAIT 1": lambda: stores.redis(replicas=2, flags=["--wait", "1"])}
    if stores.redis_version() >= (7, 2):
        contestants["Redis, WAITAOF 1 1"] = lambda: stores.redis(replicas=2, flags=["--wait-aof", "1"])
    else:
        print("skipping Redis with WAITAOF, which needs Redis 7.2 or later", file=sys.stderr)
    contestants |= {"etcd": stores.etcd} if shutil.which("etcd") else {}
    contestants |= {who: partial(stores.quartet, binary) for who, binary in options.before.items()}
    runs, syncs_us = defaultdict(list), []
    for run in range(options.runs):
        syncs_us.append(sync_us())
        for who, start in contestants.items():
            print(f"run {run + 1} of {options.runs}: {who}", file=sys.stderr)
            with start() as store:
                keys = f"--keys {10_000 if who == 'etcd' else 100_000}"
                # The keys are written without waiting for replicas, which would take minutes.
                flags, store.flags = store.flags, ()
                bench(options, store, f"{keys} --for 10ms")
                store.flags = flags
                for name, words, like in LOADS:
                    # With these loads, WAITAOF waits for an acknowledgement that Redis sends once a second.
                    if "WAITAOF" in who and name in ("SET, 1", "SET, 64, pipeline 16"):
                        continue
                    is_like = like and store.kind != "quartet"
                    runs[who, name].append(runs[who, like][-1] if is_like else bench(options, store, f"{keys * ('--keys' not in words)} --no-fill --for {options.span} --load {words}"))
    others = list(contestants)[1:]

    def row(name):
        ours = runs["Quartet", name]
        ratios = [median(one["rate"] / max(other["rate"], 1) for one, other in zip(ours, runs[who, name], strict=True)) if runs[who, name] else "" for who in others]
        own = [median(one[figure] for one in ours) for figure in ("rate", "p50_us", "p99_us")]
        spread = f"{min(one['rate'] for one in ours):,.0f} to {max(one['rate'] for one in ours):,.0f}"
        cpu_us = [median(one[figure] for one in runs[who, name]) if runs[who, name] else "" for figure in ("cpu_us", "busiest_us") for who in contestants]
        return [name, own[0], spread, *own[1:], *ratios, *cpu_us]

    head = ["load, connections", "ops/s", "range", "p50 µs", "p99 µs", *(f"× {who}" for who in others), *(f"CPU µs, {who}" for who in contestants), *(f"busiest node µs, {who}" for who in contestants)]
    table(head, [row(name) for name, *_ in LOADS])
    alone = ", ".join(f"{who} {median(one['p50_us'] for one in runs[who, 'SET, 1']):,.0f}" for who in contestants if runs[who, "SET, 1"])
    print(f"p50 of one client's SET in µs: {alone}; of a bare `fdatasync`: {median(syncs_us):,.0f}\n")


def cores(options):
    """One node with one core, one with more, and as many nodes that share nothing. All stay up, and take turns load by load."""
    rows = []
    loads = [(name, words) for name, words, like in LOADS if not like and "--keys" not in words]
    for count in options.cores or [2]:
        with ExitStack() as stack:
            one, more, *singles = (stack.enter_context(stores.quartet(options.quartet, count=1, flags=f"--cores {its}", first_node=at)) for at, its in enumerate([1, count, *[1] * count]))
            for store in (one, more, *singles):
                bench(options, store, "--keys 100000 --load put --pipeline 16 --for 2s")
            apart = stores.Store("redis", [store.ports[0] for store in singles], [store.processes[0] for store in singles], None)
            for name, words in loads:
                before = more.cores_s()
                runs = [[bench(options, store, f"--keys 100000 --no-fill --for {options.span} --load {words}") for store in (one, more, apart)] for _ in range(options.runs)]
                busy_s = [now - then for now, then in zip(more.cores_s(), before, strict=True)]
                own = [median(run[0][figure] for run in runs) for figure in ("rate", "cpu_us")]
                ratios = [median(run[who][figure] / run[0][figure] for run in runs) for who in (1, 2) for figure in ("rate", "cpu_us")]
                rows.append([name, *own, str(count), min(busy_s) / max(busy_s), *ratios])
    table(["load, connections", "ops/s, one core", "CPU µs", "cores", "idlest to busiest", "× ops/s", "× CPU µs", "apart, × ops/s", "apart, × CPU µs"], rows)


def main():
    questions = {question.__name__: question for question in (speed, pipelined, counts, shards, encryption, cache, watches, cores, transactions, applications, levels, idle, size, disk, memory, cpu, documents, large, limit, background, bigset, overload, failover, recovery)}
    everyday = list(questions)
    questions |= {"profile": profile, "partitions": partitions, "regions": regions, "local-reads": local_reads}
    parser = argparse.ArgumentParser(prog="python3 benches/compare", description=__doc__)
    parser.add_argument("questions", nargs="+", choices=[*questions, "all"], help="`all` omits `profile` (needs perf) and `partitions`, `regions` and `local-reads` (need root)")
    parser.add_argument("--quick", action="store_true", help="one very short, small run, to test the runner; the figures mean nothing")
    parser.add_argument("--quartet", default="target/release/quartet", type=os.path.abspath, help="the binary to measure")
    parser.add_argument("--before", default=[], action="append", type=os.path.abspath, help="another build, as one more contestant of `speed`, `pipelined`, `counts`, `transactions`, `cpu`, `idle`, `disk`, `failover` and `profile`; may be repeated")
    parser.add_argument("--cores", type=int, nargs="+", help="worker threads of a node: what `cores` compares with one (default 2), and what `transactions` uses (default 1)")
    parser.add_argument("--runs", default=5, type=int)
    parser.add_argument("--span", default="1s", help="how long each load of `speed`, `pipelined`, `counts`, `shards`, `encryption`, `cache`, `cores` and `local-reads` runs")
    parser.add_argument("--keys", default=10_000_000, type=int, help="the larger store of `size`")
    parser.add_argument("--shapes", default=SHAPES, choices=SHAPES, nargs="+", help="the faults of `partitions`")
    parser.add_argument("--parts", default=list(PARTS), choices=PARTS, nargs="+", help="the tables of `local-reads`")
    add_arguments(parser)
    add_shape_arguments(parser)
    options = parser.parse_args()
    if options.quick:
        options.runs, options.keys, options.span = 1, 1000, "200ms"
    unwind_on_sigterm()
    options.before = {"before" if len(options.before) == 1 else os.path.relpath(binary): binary for binary in options.before}
    for program in (options.quartet, "redis-server", "redis-cli", "redis-benchmark", "curl"):
        if not shutil.which(program):
            parser.error(f"{program} is missing: see docs/reference/benchmarks.md")
    raise_file_limit()
    print(f"{datetime.date.today()}, {os.cpu_count()} CPUs, {platform.platform()}, load average before: {os.getloadavg()[0]:.2f}\n")
    selected = dict.fromkeys(name for given in options.questions for name in (everyday if given == "all" else [given]))
    # A question returns an error message if its requests failed. The other questions still run.
    failures = [f"{name}: {failure}" for name in selected if (failure := questions[name](options))]
    sys.exit("\n".join(failures) or 0)


main()
