"""Measures how weak writes and their bookkeeping behave in a partition, and compares that with their targets.

Each row has three new nodes on loopback. The exit code is 1 if a target is missed.

It needs a release build, but no root.
"""

import argparse
import os
import time
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from tests.lab import MIB, Argv, Cluster, Node, Reply, Results, quartet_binary, run_suite, start_cluster, wait_for, words

PIPELINE_DEPTH = 500
READ_CPU_TARGET_MS = 0.02


class Row(NamedTuple):
    what: str
    measured: str
    target: str
    is_met: bool


def counted(what: str, count: int, of: int, target: int) -> Row:
    return Row(what, f"{count:,} of {of:,}", f"{target:,}", count == target)


def send(node: Node, level: str, commands: Iterable[Argv], depth: int = PIPELINE_DEPTH) -> Iterator[Reply]:
    """Uses database 1, which is in one shard. Repeats what a busy node has rejected."""
    commands = iter(commands)
    with node.session(level, database=1) as connection:
        while batch := list(islice(commands, depth)):
            for command, reply in zip(batch, connection.pipeline(batch), strict=True):
                while reply.is_error and reply.data.startswith(b"TRYAGAIN overloaded"):
                    reply = connection.call(*command)
                yield reply


def rejected(node: Node, level: str, commands: Iterable[Argv], depth: int = PIPELINE_DEPTH) -> int:
    return sum(reply.is_error for reply in send(node, level, commands, depth))


def call(node: Node, level: str, *arguments: bytes | str | int) -> Reply:
    (reply,) = send(node, level, [words(*arguments)])
    return reply


def cut_off(cluster: Cluster) -> None:
    cluster.converge()
    cluster.isolate()
    cluster.wait_for_failover()


def reconnect(cluster: Cluster) -> None:
    cluster.heal()
    cluster.converge()


def expiry(cluster: Cluster, _: argparse.Namespace) -> Iterator[Row]:
    victim, keys = cluster.victim, [f"limit:{number}" for number in range(12)]
    with victim.session("causal") as limiter:
        for _attempt in range(2):
            for key in keys:
                if limiter.require("INCR", key).data == b"1":
                    limiter.require("EXPIRE", key, 1)
            time.sleep(2)
        cluster.converge()
        yield counted("rate limits that never expire", sum(limiter.require("TTL", key).data == b"-1" for key in keys), len(keys), 0)
    rejected(victim, "linearizable", (words("SET", key, 1, "EX", 5) for key in keys))
    cut_off(cluster)
    for field in range(10):
        rejected(victim, "eventual", [words("HSET", "cart", field, 1), words("EXPIRE", "cart", 5 if field < 9 else 3600)])
        time.sleep(1)
    shown = sum(not reply.is_nil for reply in send(victim, "eventual", (words("GET", key) for key in keys)))
    yield counted("expired keys that an isolated node shows", shown, len(keys), 0)
    reconnect(cluster)
    yield counted("fields of a cart that was renewed offline", int(call(victim, "linearizable", "HLEN", "cart").data), 10, 10)


def survivors(cluster: Cluster, what: str, count: int, others: Iterable[Argv]) -> Row:
    cut_off(cluster)
    keys = [f"offline:{number}" for number in range(count)]
    writes = (words("SET", key, 1) if at % 31 else words("HSET", key, "field", 1) for at, key in enumerate(keys))
    rejected(cluster.victim, "causal", writes)
    errors = rejected(cluster.majority[0], "linearizable", others)
    reconnect(cluster)
    kept = sum(it.data == b"1" for it in send(cluster.victim, "linearizable", (words("EXISTS", key) for key in keys)))
    return counted(f"offline keys that survive {what} ({errors:,} rejected)", kept, count, count)


def expiries(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    others = (words("SET", f"other:{number}", 1, "PX", 200) for number in range(options.expiries))
    yield survivors(cluster, f"{options.expiries:,} unrelated expiries", 3100, others)


def evictions(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    policy = ("maxmemory", 8 * MIB, "maxmemory-prefixes", "cache:", "maxmemory-policy", "allkeys-lru")
    cluster.victim.run(["CONFIG", "SET", *policy])
    others = (words("SET", f"cache:{number}", "c" * 1000) for number in range(options.cache_entries))
    yield survivors(cluster, f"{options.cache_entries:,} cache entries in 8 MiB", 200, others)


def deletions(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    node, limit = cluster.majority[0], 8 * MIB
    call(node, "linearizable", "CONFIG", "SET", "maxmemory", limit)
    rejected(node, "linearizable", (words("SET", f"kept:{number}", "k" * 1000) for number in range(2000)))
    cluster.converge()
    before = node.metric("state_bytes")
    cluster.victim.kill()
    cluster.wait_for_failover()
    jobs = (it for number in range(options.deletions) for it in (words("SET", f"job:{number}", 1), words("DEL", f"job:{number}")))
    yield counted("writes rejected while one node is down", rejected(node, "linearizable", jobs), 2 * options.deletions, 0)
    growth = node.metric("state_bytes") - before
    yield Row(f"memory for {options.deletions:,} deletions", f"{growth:,.0f} bytes", f"{limit // 8:,}", growth <= limit // 8)


def replies(cluster: Cluster, _: argparse.Namespace) -> Iterator[Row]:
    node, jobs = cluster.majority[0], 1400
    rejected(node, "linearizable", (words("RPUSH", "jobs", "j" * 16_000) for _ in range(jobs)), depth=20)
    pops = (words("WITH", "jobs", "linearizable", "ID", f"worker-{n % 20}:{n // 20 + 1}", "DO", "LPOP", "jobs") for n in range(jobs))
    yield counted("pops of 16 kB with request IDs that are rejected", rejected(node, "linearizable", pops, depth=20), jobs, 0)


def retries(cluster: Cluster, _: argparse.Namespace) -> Iterator[Row]:
    def increment(key: str, number: int) -> Argv:
        return words("WITH", key, "causal", "AFTER", "new", "ID", f"client:{number}", "DO", "INCR", key)

    cut_off(cluster)
    rejected(cluster.victim, "causal", [increment("retried", 1), increment("late", 2)])
    rejected(cluster.majority[0], "causal", [increment("retried", 1), *(increment("other", n) for n in range(3, 100))], depth=1)
    wait_for("the majority to resolve its writes", lambda: not cluster.majority[0].status()["undecided"])
    reconnect(cluster)
    for key, what in (("retried", "a retried write"), ("late", "a write with one attempt")):
        times = int(call(cluster.victim, "linearizable", "GET", key).data or 0)
        yield Row(f"effects of {what}, after 97 later IDs", str(times), "1", times == 1)


def cpu_ms(node: Node) -> float:
    return 1000 * node.process.cpu_s()


def hot_key(cluster: Cluster, options: argparse.Namespace) -> Iterator[Row]:
    victim, writes, reads = cluster.victim, options.hot_writes, 20_000
    cut_off(cluster)
    accepted = writes - rejected(victim, "eventual", (words("INCR", "sales") for _ in range(writes)))
    yield counted("offline writes of one key", accepted, writes, writes)
    before_ms = cpu_ms(victim)
    right = sum(it.data == b"%d" % accepted for it in send(victim, "eventual", (words("GET", "sales") for _ in range(reads))))
    read_ms = (cpu_ms(victim) - before_ms) / reads
    yield counted("reads of it that show all of them", right, reads, reads)
    yield Row("CPU time of such a read", f"{read_ms:.4f} ms", f"{READ_CPU_TARGET_MS} ms", read_ms <= READ_CPU_TARGET_MS)
    reconnect(cluster)
    yield counted("these writes after the return", int(call(victim, "linearizable", "GET", "sales").data or 0), accepted, accepted)


def renewal(cluster: Cluster, _: argparse.Namespace) -> Iterator[Row]:
    def sent_bytes() -> float:
        cluster.converge()
        return sum(node.metric("peer_bytes_total") for node in cluster.nodes) / 2

    size = 1_000_000
    with cluster.victim.connect() as client:
        client.require("SET", "large", os.urandom(size), "EX", 60)
        before = sent_bytes()
        client.require("EXPIRE@causal", "large", 3600)
    sent = sent_bytes() - before
    yield Row("bytes between nodes for a weak `EXPIRE` of 1 MB", f"{sent:,.0f}", "no copy", sent < size)


CASES: dict[str, Callable[[Cluster, argparse.Namespace], Iterator[Row]]] = {
    case.__name__: case for case in (expiry, expiries, evictions, deletions, replies, retries, hot_key, renewal)
}


def switch_on_stable_reads(cluster: Cluster) -> None:
    call(cluster.victim, "linearizable", "QUARTET", "SETTINGS", "stable-reads", "on")
    wait_for("stable reads", lambda: all(node.metric("stable_reads") for node in cluster.nodes))


def report(results: Results, cases: list[Callable[[Cluster, argparse.Namespace], Iterator[Row]]], options: argparse.Namespace, stable_reads: bool = False) -> None:
    """Runs each case on a new cluster, and prints its rows."""
    print("| case | measured | target | met |\n|---|--:|--:|---|")
    for case in cases:
        with start_cluster(["--cores=1"] * 3, binary=options.binary or quartet_binary()) as cluster:
            if stable_reads:
                switch_on_stable_reads(cluster)
            for row in case(cluster, options):
                print(f"| {row.what} | {row.measured} | {row.target} | {'yes' if row.is_met else '**no**'} |")
                results.check(row.is_met, row.what)


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", nargs="?", type=Path, help="a release build of quartet, in place of QUARTET_BIN")
    parser.add_argument("--only", action="append", choices=CASES, help="run this case; can be repeated")
    parser.add_argument("--stable-reads", action="store_true", help="switch stable reads on before each case")
    parser.add_argument("--expiries", type=int, default=280_000, help="keys that expire at the majority")
    parser.add_argument("--cache-entries", type=int, default=30_000, help="evictable keys of 1 kB at the majority")
    parser.add_argument("--deletions", type=int, default=200_000, help="keys that are deleted while a node is down")
    parser.add_argument("--hot-writes", type=int, default=1_000_000, help="offline increments of one key")
    options = parser.parse_args()
    report(results, [CASES[name] for name in options.only or CASES], options, options.stable_reads)


if __name__ == "__main__":
    run_suite(main)
