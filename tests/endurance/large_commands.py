"""Runs short commands that build or delete much data on three nodes, and restarts one of them.

Each node must stay within the memory that the manual advises, and must have little work to replay.
CPU times are printed, but decide nothing.
"""

import argparse
import random
from collections.abc import Callable
from pathlib import Path

from tests.lab import MIB, Cluster, Connection, Node, Results, run_suite, start_cluster, wait_for, words

LIMIT_MIB = 256
ADVISED_MIB = 1.25 * LIMIT_MIB + 128
MAX_REPLAY_S = 3
BITOP = words("BITOP", "OR", "{u}both", "{u}a", "{u}b")

# Whether each expectation held.
Findings = dict[str, bool]


def memory_mib(node: Node, field: str) -> float:
    return node.process.memory_bytes(field) / MIB


def restart(cluster: Cluster, *read: str) -> Findings:
    """Kills a node and starts it again. It must return the same reply to `read`."""
    cluster.converge()
    node = cluster.victim
    expected = node.session().require(*read)
    serving_mib = max(memory_mib(it, "VmHWM") for it in cluster.nodes)
    cluster.restart_victim()
    cluster.converge()
    restart_mib = memory_mib(node, "VmHWM")
    print(f"  peak {serving_mib:.0f} MiB while serving; the restart took {restart_mib:.0f} MiB and {node.process.cpu_s():.1f} s of CPU time")
    return {
        "the nodes serve within the advised memory": serving_mib < ADVISED_MIB,
        "the node restarts within the advised memory": restart_mib < ADVISED_MIB,
        "the node has its data": node.session("eventual").require(*read) == expected,
        "little work is left to replay": all(it.metric("replay_work_seconds") <= MAX_REPLAY_S for it in cluster.majority),
    }


def with_bitmaps(cluster: Cluster) -> Connection:
    connection = cluster.nodes[0].session()
    source = random.Random(1)
    for key in ["{u}a", "{u}b"] * 10:
        connection.require("APPEND", key, source.randbytes(1_250_000))
    return connection


def bitops(cluster: Cluster) -> Findings:
    connection = with_bitmaps(cluster)
    for _ in range(100):
        connection.require(*BITOP)
    return restart(cluster, "BITCOUNT", "{u}both")


def transaction(cluster: Cluster) -> Findings:
    with_bitmaps(cluster).require_all([words("MULTI"), *[BITOP, words("BITCOUNT", "{u}both")] * 100, words("EXEC")])
    return restart(cluster, "BITCOUNT", "{u}both")


def unions(cluster: Cluster) -> Findings:
    connection = cluster.nodes[0].session()
    for first in range(0, 200_000, 5_000):
        members = (word for number in range(first, first + 5_000) for word in (str(number), f"player:{number}"))
        connection.require("ZADD", "{u}a" if first < 100_000 else "{u}b", *members)
    for _ in range(155):
        connection.require("ZUNIONSTORE", "{u}both", 2, "{u}a", "{u}b")
    return restart(cluster, "ZCARD", "{u}both")


def weak_adds(cluster: Cluster) -> Findings:
    connection = cluster.victim.session("causal")
    for first in range(0, 600_000, 2_000):
        connection.require("SADD", "set", *range(first, first + 2_000))
    return restart(cluster, "SCARD", "set")


def weak_values(cluster: Cluster) -> Findings:
    connection = cluster.victim.session("causal")
    source = random.Random(1)
    for number in range(1_500):
        connection.require("SET", f"key:{number}", source.randbytes(100_000))
    return restart(cluster, "GET", "key:1499")


def flush(cluster: Cluster) -> Findings:
    """Flushes two million keys of database 1, half of them with an expiry, beside database 0."""

    def terms() -> list[int]:
        return [shard["local"]["term"] for node in cluster.nodes for shard in node.status()["shards"]]

    def pairs(first: int) -> list[str]:
        return [word for number in range(first, first + 5_000) for word in (f"counter:{number}", "1")]

    main, numbered = cluster.nodes[0].session(), cluster.nodes[0].session()
    numbered.require("SELECT", 1)
    for first in range(0, 100_000, 5_000):
        main.require("MSET", *pairs(first))
    for first in range(0, 2_000_000, 10_000):
        numbered.require("MSET", *pairs(first))
        numbered.require("MSETEX", 5_000, *pairs(first + 5_000), "EX", 86_400)
    cluster.converge()
    wait_for("the preferred leaders", lambda: all(it["leader"] == it["replicas"][0] for it in cluster.victim.status()["shards"]))
    for node in cluster.nodes:
        # This resets the peak.
        Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
    before_mib = [memory_mib(node, "VmRSS") for node in cluster.nodes]
    terms_before, before_s = terms(), cluster.victim.process.cpu_s()
    numbered.require("FLUSHDB", "ASYNC")
    cluster.converge()
    growth = max(memory_mib(node, "VmHWM") / mib - 1 for node, mib in zip(cluster.nodes, before_mib, strict=True))
    print(f"  the flush added {growth:.1%} to {max(before_mib):.0f} MiB, and took {cluster.victim.process.cpu_s() - before_s:.2f} s of CPU time")
    return {
        "no election follows": terms() == terms_before,
        "the memory grows by less than a tenth": growth < 0.1,
        "only one database is empty": [it.require("DBSIZE").leaves() for it in (main, numbered)] == [[b"100000"], [b"0"]],
        **restart(cluster, "DBSIZE"),
    }


CASES: dict[str, Callable[[Cluster], Findings]] = {
    case.__name__: case for case in (bitops, transaction, unions, weak_adds, weak_values, flush)
}
# A limit would reject the transaction for the sum of its results, and would make each union wait until
# deleted data is freed. The same memory must suffice without that protection.
WITHOUT_LIMIT = ("transaction", "unions")


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", action="append", choices=CASES, help="run only this case; can be repeated")
    for name in parser.parse_args().only or CASES:
        print(name, flush=True)
        with start_cluster(["" if name in WITHOUT_LIMIT else f"--memory-limit={LIMIT_MIB * MIB}"] * 3) as cluster:
            for expectation, holds in CASES[name](cluster).items():
                results.check(holds, expectation)


if __name__ == "__main__":
    run_suite(main)
