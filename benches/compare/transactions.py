"""Transactions, scripts, BullMQ and bulk loads in database 0, next to database 1 and other stores.

Database 0 spans all shards and database 1 is in one, so their ratio is the cost of crossing shards.
All stores stay up and take turns in each row.
"""

import json
import os
import random
import shutil
import subprocess
import sys
from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import product
from pathlib import Path
from statistics import median

from . import generator, stores
from .cpu_time import CpuReading, median_cpu
from .generator import Tally, Target
from .measuring import pick, table
from .workloads import BULK, LOADS, SCRIPTS, bulk

HERE = Path(__file__).resolve().parent
# Where `.ci/run --soak` installs BullMQ. NODE_PATH takes precedence.
NODE_MODULES = HERE.parents[1] / "target/gate/applications/node/node_modules"
SHARDS = 32
STORES = ["db0", "standalone", "db1", "one-shard", "redis"]
ALL_LOADS = [*LOADS, "bullmq", "beside", *BULK]
# The jobs that wait in the queue. Adding them takes minutes, so `bullmq-backlog` is not a default.
BULLMQ = {"bullmq": 0, "bullmq-backlog": 200_000}
BESIDE = ["set", "multi2", "multi10", "limiter", "queue"]

# For each run, the tally of each load.
Runs = list[list[Tally]]


def add_arguments(parser: ArgumentParser) -> None:
    add = parser.add_argument_group("options of `transactions`").add_argument
    add(
        "--stores",
        nargs="+",
        choices=STORES,
        default=["db0", "db1"],
        help="default: db0 db1; `standalone` is database 0 on --standalone-port",
    )
    add(
        "--loads",
        nargs="+",
        choices=[*ALL_LOADS, "bulk", "bullmq-backlog"],
        default=ALL_LOADS,
        metavar="LOAD",
        help=f"default: all of {', '.join(ALL_LOADS)}; `bulk` selects every bulk load, and `bullmq-backlog` has 200,000 waiting jobs",
    )
    add("--clients", nargs="+", type=int, default=[1, 16, 64], help="default: 1 16 64")
    add("--bulk-clients", nargs="+", type=int, default=[1, 4], help="default: 1 4")
    add("--depth", type=int, default=1000, help="writes in a pipeline of a bulk load")
    add("--nodes", nargs="+", type=int, default=[3], help="cluster sizes, also of `regions`; default: 3")
    add("--seconds", type=float, default=2.0, help="how long each load counts")


def transactions(options: Namespace) -> str | None:
    """Prints the tables. Returns an error message if a request failed."""
    loads = [name for given in options.loads for name in (BULK if given == "bulk" else [given])]
    if BULLMQ.keys() & loads and not has_bullmq():
        message = "cannot find Node.js and BullMQ: see docs/reference/benchmarks.md"
        if options.loads is not ALL_LOADS:
            raise SystemExit(message)
        print(f"warning: {message}", file=sys.stderr)
        loads.remove("bullmq")
    errors: Counter[str] = Counter()
    for nodes, cores in product(options.nodes, options.cores or [1]):
        print(f"{nodes} nodes with `--cores {cores}`, medians of {options.runs}\n")
        with ExitStack() as stack:
            targets = start(stack, options, nodes, cores)
            Comparison(options, targets, errors).throughput(loads)
            if "beside" in loads:
                Comparison(options, targets, errors).bystanders()
            Comparison(options, targets, errors).bulk_loads(loads)
    counts = "; ".join(f"{kind}: {count:,}" for kind, count in errors.items())
    return f"requests failed ({counts})" if errors else None


def start(stack: ExitStack, options: Namespace, nodes: int, cores: int) -> dict[str, Target]:
    """Starts the selected stores, and loads the scripts into them."""
    clusters: list[stores.Store] = []

    def cluster(binary: str, shards: int = SHARDS, standalone: bool = False) -> stores.Store:
        first, flags = len(clusters) * nodes, f"--cores {min(cores, shards)}"
        nodes_up = stores.quartet(binary, shards, nodes, flags, first, standalone)
        store: stores.Store = stack.enter_context(nodes_up)
        clusters.append(store)

        def is_balanced() -> bool:
            leads = [node["leads"] for node in stores.status(binary, store).get("nodes", [])]
            return bool(sum(leads) == shards and max(leads) <= shards // nodes + 1)

        stores.until("balanced leaders", is_balanced)
        return store

    targets = {}
    if {"db0", "standalone", "db1"} & set(options.stores):
        store = cluster(options.quartet, standalone="standalone" in options.stores)
        targets["db0"], targets["db1"] = Target(store, store.ports), Target(store, store.ports, 1)
        targets["standalone"] = Target(store, [stores.standalone_port(it) for it in store.ports])
    if "one-shard" in options.stores:
        store = cluster(options.quartet, shards=1)
        targets["one-shard"] = Target(store, store.ports)
    if "redis" in options.stores:
        store = stack.enter_context(stores.redis(replicas=2, more="--save ''"))
        targets["redis"] = Target(store, store.ports)
    targets = {who: targets[who] for who in options.stores}
    for build, binary in options.before.items():
        store = cluster(binary)
        databases = (0, 1) if "db1" in options.stores else (0,)
        targets |= {f"{build} db{number}": Target(store, store.ports, number) for number in databases}
    for target in targets.values():
        client = stores.connect(target.ports[0])
        client.run(*(["SCRIPT", "LOAD", text] for text in SCRIPTS))
    return targets


class Comparison:
    """Measures loads on several targets in turns, and adds their errors to `errors`."""

    def __init__(self, options: Namespace, targets: dict[str, Target], errors: Counter[str]) -> None:
        self.options, self.targets, self.errors = options, targets, errors
        self.seconds: float = pick(options, options.seconds, 0.1)
        pairs = [("db0", "db1"), ("standalone", "db1")]
        for build in options.before:
            pairs += [(who, f"{build} db0") for who in ("db0", "standalone")]
            pairs.append(("db1", f"{build} db1"))
        self.pairs = [pair for pair in pairs if set(pair) <= set(targets)]
        self.columns = [*targets, *(" / ".join(pair) for pair in self.pairs)]

    def in_turns(self, measure: Callable[[Target], list[Tally]]) -> dict[str, Runs]:
        results: dict[str, Runs] = {who: [] for who in self.targets}
        seeds = [random.random() for _ in range(self.options.runs)]
        for seed, (who, target) in product(seeds, self.targets.items()):
            # A load's cost depends on the shards of its keys, so all targets get the same ones.
            random.seed(seed)
            results[who].append(measure(target))
            for tally in results[who][-1]:
                self.errors.update({f"{who}, {kind}": n for kind, n in tally.errors.items()})
        return results

    def ratios(self, results: dict[str, Runs], figure: Callable[[list[Tally]], float]) -> list[str]:
        """For each pair of targets, the median of the ratios within each run."""

        def ratio(ours: list[Tally], theirs: list[Tally]) -> float:
            return figure(ours) / figure(theirs) if figure(theirs) else float("inf")

        return [f"{median(map(ratio, results[a], results[b])):.3f}" for a, b in self.pairs]

    def row(self, name: str, measure: Callable[[Target], list[Tally]], scale: int = 1) -> list[str]:
        results = self.in_turns(measure)
        cells = [summary([run[0] for run in runs], scale) for runs in results.values()]
        return [name, *cells, *self.ratios(results, lambda run: run[0].rate())]

    def generate(self, groups: list[tuple[generator.Load, int]], target: Target) -> list[Tally]:
        return generator.run(target, groups, self.seconds)

    def throughput(self, loads: list[str]) -> None:
        def rows() -> Iterator[list[str]]:
            for name in loads:
                if name in BULLMQ:
                    yield self.row(f"{name}, 3 × 16", partial(bullmq, self.seconds, BULLMQ[name]))
                for count in self.options.clients if name in LOADS else []:
                    measure = partial(self.generate, [(LOADS[name], count)])
                    yield self.row(f"{name}, {count}", measure)

        if set(loads) & {*LOADS, *BULLMQ}:
            table(["load, clients", *self.columns], rows())

    def bystanders(self) -> None:
        def latencies(runs: Runs, group: int) -> str:
            quantiles = (median(run[group].ms(at) for run in runs) for at in (0.5, 0.99))
            return " / ".join(f"{ms:.1f}" for ms in quantiles)

        def cell(runs: Runs) -> str:
            tallies = [tally for run in runs for tally in run]
            return f"SET {latencies(runs, 0)}, GET {latencies(runs, 1)}{failures(tallies)}"

        def row(name: str) -> list[str]:
            groups = [(LOADS["set"], 1), (LOADS["get"], 1), (LOADS[name], 16)]
            results = self.in_turns(partial(self.generate, groups))
            sets = self.ratios(results, lambda run: run[0].ms(0.99))
            gets = self.ratios(results, lambda run: run[1].ms(0.99))
            ratios = map("SET {}, GET {}".format, sets, gets)
            return [name, *map(cell, results.values()), *ratios]

        print("One client of SET and one of GET: p50 / p99 in ms, and ratios of p99.\n")
        table(["beside 16 clients of", *self.columns], map(row, BESIDE))

    def bulk_loads(self, loads: list[str]) -> None:
        def from_empty(load: generator.Load, count: int, target: Target) -> list[Tally]:
            # Lists would otherwise grow from run to run.
            stores.connect(target.ports[0]).run(["FLUSHALL"])
            return self.generate([(load, count)], target)

        def rows() -> Iterator[list[str]]:
            for name in (name for name in loads if name in BULK):
                load, writes = bulk(name, self.options.depth)
                for count in self.options.bulk_clients:
                    yield self.row(f"{name}, {count}", partial(from_empty, load, count), writes)

        if set(loads) & set(BULK):
            depth = self.options.depth
            print(f"Pipelines of {depth:,} writes: rate and CPU per write, p99 per pipeline.\n")
            table(["load, clients", *self.columns], rows())


def summary(tallies: list[Tally], scale: int) -> str:
    """The medians of one load's runs. Each operation counts `scale` times."""
    rate = scale * median(it.rate() for it in tallies)
    p99_ms = median(it.ms(0.99) for it in tallies)
    cpu_us = median_cpu(it.cpu_s.us_per(len(it.times_s)) for it in tallies).scaled(1 / scale)
    total, busiest = (f"{us:,.{0 if us >= 20 else 1}f} µs" for us in cpu_us)
    retries = median(it.per_operation(it.retries) for it in tallies)
    text = f"{rate:,.0f}/s, p99 {p99_ms:.0f} ms, CPU {total}, busiest node {busiest}"
    return text + f", {retries:.1f} nil each" * (retries >= 0.05) + failures(tallies)


def failures(tallies: list[Tally]) -> str:
    errors = sum((it.errors for it in tallies), Counter[str]())
    if not errors:
        return ""
    share = errors.total() / (errors.total() + sum(len(it.times_s) for it in tallies))
    return f", {100 * share:.2g} % {', '.join(sorted(errors))}"


def node_environment() -> dict[str, str]:
    paths = [os.environ.get("NODE_PATH", ""), str(NODE_MODULES)]
    return {**os.environ, "NODE_PATH": os.pathsep.join(filter(None, paths))}


def has_bullmq() -> bool:
    if not shutil.which("node"):
        return False
    command, environment = ["node", "-e", "require.resolve('bullmq')"], node_environment()
    done = subprocess.run(command, cwd=HERE, env=environment, capture_output=True, check=False)
    return done.returncode == 0


def bullmq(seconds: float, waiting: int, target: Target) -> list[Tally]:
    """One run of bullmq_jobs.js. An operation is a job, from `add` to its completion."""
    arguments = map(str, [HERE / "bullmq_jobs.js", seconds, waiting, target.database, *target.ports])
    command, environment = ["node", *arguments], node_environment()
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            lines = [(line, CpuReading(target.store.processes)) for line in process.stdout or []]
        finally:
            process.kill()
    if len(lines) != 3:
        raise SystemExit(f"BullMQ did not report a result: {' '.join(command)}")
    (_, begin), (_, end), (report, _) = lines
    found = json.loads(report)
    errors = Counter[str](found["errors"])
    return [Tally(found["seconds"], found["times_s"], errors, cpu_s=begin.until(end))]
