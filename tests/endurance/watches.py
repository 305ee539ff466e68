"""Measures what idle watches cost, and checks that watchers survive large commits and steady writes.

Each case has three new nodes on loopback. The exit code is 1 if a target is missed.

It needs a release build, but no root.
"""

import argparse
import json
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count
from pathlib import Path

from tests.lab import Argv, Cluster, Node, Reply, Results, raise_file_limit, run_suite, start_cluster, wait_for, words

from .targets import Row, call, counted, cpu_ms, rejected, report

# A node accepts 10,000 connections, so some read two streams.
MAX_WATCHERS = 9_900
IDLE_S, IDLE_TARGET, SET_TARGET = 5, 0.03, 1.1
ROUNDS, SETS = 9, 1_500


def cpu_share(node: Node) -> float:
    before_ms, began = cpu_ms(node), time.monotonic()
    time.sleep(IDLE_S)
    return (cpu_ms(node) - before_ms) / 1000 / (time.monotonic() - began)


def cpu_of_sets_ms(cluster: Cluster) -> float:
    with cluster.victim.session() as connection:
        before_ms = sum(map(cpu_ms, cluster.nodes))
        for number in range(SETS):
            connection.require("SET", f"other:{number}", "value")
        return sum(map(cpu_ms, cluster.nodes)) - before_ms


def idle(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    """Compares the cluster with a second one that has no watches."""
    node, streams = cluster.victim, [f"__changes__:inbox:{number}:" for number in range(options.prefixes)]
    with ExitStack() as stack, start_cluster(["--cores=1"] * 3, binary=node.binary) as other:
        watchers = [stack.enter_context(node.connect()) for _ in streams[:MAX_WATCHERS]]
        for number, watcher in enumerate(watchers):
            own = streams[number::MAX_WATCHERS]
            watcher.send([words("XREAD", "BLOCK", 0, "STREAMS", *own, *"$" * len(own))])
        pulls = len(streams) * len(node.status()["shards"])
        wait_for("all watches to start", lambda: node.metric("watch_pulls") >= pulls)
        time.sleep(IDLE_S)
        with ThreadPoolExecutor(2) as pool:
            watched, unwatched = pool.map(cpu_share, (node, other.victim))
        added = watched - unwatched
        yield Row(f"CPU that {len(streams):,} idle prefix watches add", f"{added:.1%}", f"{IDLE_TARGET:.0%}", added <= IDLE_TARGET)
        ratio = statistics.median(cpu_of_sets_ms(cluster) / cpu_of_sets_ms(other) for _ in range(ROUNDS))
        yield Row("CPU time of an unrelated SET, × without them", f"{ratio:.2f}", f"{SET_TARGET}", ratio <= SET_TARGET)
        with cluster.majority[0].session() as writer:
            for number in range(len(watchers)):
                writer.require("SET", f"inbox:{number}:new", number)
        right = sum(b"inbox:%d:new" % number in watcher.read().leaves() for number, watcher in enumerate(watchers))
        yield counted("watchers that then get their change", right, len(watchers), len(watchers))


def entries_of(reply: Reply) -> list[Reply]:
    return [] if reply.is_error or reply.is_nil else list(reply.items[0].items[1].items)


def received(cluster: Cluster, what: str, commands: list[Argv], changes: int) -> Row:
    """Counts the changes that a waiting watcher gets before an error."""
    with cluster.victim.session(database=1) as watcher, ThreadPoolExecutor(1) as pool:
        info = {name.data: value for name, value in watcher.require("XINFO", "STREAM", "__changes__:k").pairs()}
        position, total = info[b"last-generated-id"].data, 0
        writing = pool.submit(rejected, cluster.majority[0], "linearizable", commands)
        while total < changes and (entries := entries_of(watcher.call("XREAD", "BLOCK", 60_000, "STREAMS", "__changes__:k", position))):
            position, total = entries[-1].items[0].data, total + len(entries)
        return counted(what, total if writing.result() == 0 else 0, changes, changes)


def large(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    node, keys = cluster.victim, [f"k{number}" for number in range(options.keys)]
    call(node, "linearizable", "CONFIG", "SET", "maxmemory", "256mb")
    rejected(node, "linearizable", (words("SET", key, "v") for key in keys))
    yield received(cluster, "changes of one DEL", [words("DEL", *keys)], len(keys))
    writes = [words("SET", key, "v" * 50_000) for key in keys[:100]]
    yield received(cluster, "values of 50 kB in one MULTI", [words("MULTI"), *writes, words("EXEC")], len(writes))
    yield received(cluster, "values of 50 kB in one pipeline", writes, len(writes))


def listing(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    """The reader of a listing writes a key for every five that it gets."""
    node, keys, events = cluster.victim, 5_000, []
    call(node, "linearizable", "QUARTET", "SETTINGS", "watch-history", "64kb")
    rejected(node, "linearizable", (words("SET", f"k{number}", "v" * 1_000) for number in range(keys)))
    command = [str(node.binary), "watch", "k", "--initial", "--db", "1", "--at", node.at]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as watch, node.session(database=1) as writer:
        for number, line in zip(count(), watch.stdout or ()):
            events.append(json.loads(line)["event"])
            if events[-1] in ("synced", "reset"):
                break
            if number % 5 == 0:
                writer.require("SET", f"k{number % keys}", "w" * 1_000)
                time.sleep(0.03)
        watch.kill()
    yield counted("keys of a slow listing that gets in sync", events.count("listed") * (events[-1] == "synced"), keys, keys)


CASES: dict[str, Callable[[Cluster, argparse.Namespace], Iterator[Row]]] = {case.__name__: case for case in (idle, large, listing)}


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", nargs="?", type=Path, help="a release build of quartet, in place of QUARTET_BIN")
    parser.add_argument("--only", action="append", choices=CASES, help="run this case; can be repeated")
    parser.add_argument("--prefixes", type=int, default=10_000, help="idle prefix watches at one node")
    parser.add_argument("--keys", type=int, default=65_536, help="keys of one DEL")
    options = parser.parse_args()
    raise_file_limit()
    report(results, [CASES[name] for name in options.only or CASES], options)


if __name__ == "__main__":
    run_suite(main)
