"""Measures what a backlog and a large value cost on far links, for docs/reference/benchmarks.md. It needs root."""

import argparse
import itertools
import os
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

if not __package__:
    # The manual starts this program by its path, which gives it no package to import from.
    os.environ["PYTHONPATH"] = str(Path(__file__).resolve().parents[2])
    os.execv(sys.executable, [sys.executable, "-m", "tests.endurance.measure", *sys.argv[1:]])

from tests.lab import FARTHEST_HOST, MIB, repeating, wait_for, words

from .cases import Case, Fault
from .cluster import CaseCluster, shard_tags
from .scenario import wait_until_stable

VALUE = "v" * 100
PIPELINE_DEPTH = 500


def elections(cluster: CaseCluster) -> int:
    return round(sum(node.metric("elections_won_total") for node in cluster.nodes))


def measure(cluster: CaseCluster, name: str, action: Callable[[], object]) -> None:
    """Prints a row for the action, and for the time until all nodes have applied its writes. A client of the first node writes meanwhile."""
    failures: list[bool] = []
    numbers = itertools.count()
    with cluster.nodes[0].connect() as other:
        elections_before, bytes_before, began = elections(cluster), cluster.network.carried_bytes(), time.monotonic()
        with repeating([lambda: failures.append(other.call("SET", f"other:{next(numbers)}", VALUE).is_error)], 0.05, ignoring=(OSError,)):
            action()
            wait_for("the writes to be resolved", lambda: all(node.status()["undecided"] == 0 for node in cluster.nodes))
            cluster.wait_for_replicas()
            took_s, megabytes = time.monotonic() - began, (cluster.network.carried_bytes() - bytes_before) / 1e6
    print(f"| {name} | {took_s:.1f} | {megabytes:.1f} | {elections(cluster) - elections_before} | {sum(failures)} of {len(failures)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--backlog", type=int, nargs="+", default=[20_000, 200_000], metavar="WRITES")
    options = parser.parse_args()
    with ExitStack() as stack:
        case = Case("measure", Fault.CUT_OFF, nodes=3, workers=1, is_far=True, memory_limit_bytes=1024 * MIB)
        cluster = CaseCluster(stack, options.binary.resolve(), case)
        wait_until_stable(cluster)
        far = cluster.nodes[FARTHEST_HOST - 1]
        client = stack.enter_context(far.connect())
        print("| case | seconds | MB between nodes | elections | other writes that fail |\n|---|--:|--:|--:|--:|")
        for level in ("linearizable", "eventual"):
            write = partial(client.require, "WITH", "large", level, "DEADLINE", 10_000, "DO", "SET", "large", os.urandom(1_000_000))
            measure(cluster, f"one write of 1 MB at `{level}`", write)
        for count in options.backlog:
            cluster.begin(case.fault, far)
            wait_for("a failover", lambda: sum(node.metric("leaderships") for node in cluster.nodes if node is not far) == len(shard_tags(far)))
            for first in range(0, count, PIPELINE_DEPTH):
                keys = range(first, min(first + PIPELINE_DEPTH, count))
                client.require_all([words("SET@eventual", f"sale:{count}:{key}", VALUE) for key in keys])
            measure(cluster, f"a node returns with {count:,} eventual writes", partial(cluster.end, case.fault, far))
            wait_until_stable(cluster)


if __name__ == "__main__":
    main()
