#!/usr/bin/env python3
"""Measures what a backlog and a large value cost on far links, for docs/reference/benchmarks.md. It needs root."""

import argparse
import itertools
import os
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parent.parent / name) for name in ("differential", "monitoring")]

from cases import MIB, Case, Fault
from cluster import Cluster
from network import FARTHEST_HOST
from resp import words
from scenario import wait_until_stable
from waiting import repeating, wait_until

VALUE = "v" * 100
PIPELINE_DEPTH = 500


def elections(cluster: Cluster) -> int:
    return round(sum(node.metric("elections_won_total") for node in cluster.nodes))


def measure(cluster: Cluster, name: str, action: Callable[[], object]) -> None:
    """Prints a row for the action, and for the time until all nodes have applied its writes. A client of the first node writes meanwhile."""
    failures: list[bool] = []
    numbers = itertools.count()
    with closing(cluster.nodes[0].connect()) as other:
        elections_before, bytes_before, began = elections(cluster), cluster.network.carried_bytes(), time.monotonic()
        with repeating([lambda: failures.append(other.call("SET", f"other:{next(numbers)}", VALUE).is_error)], 0.05):
            action()
            wait_until("the writes to be resolved", lambda: all(node.status()["undecided"] == 0 for node in cluster.nodes))
            goals = [node.applied() for node in cluster.nodes]
            wait_until(
                "all nodes to apply them",
                lambda: all(index >= goal[shard] for node in cluster.nodes for shard, index in node.applied().items() for goal in goals),
            )
            took_s, megabytes = time.monotonic() - began, (cluster.network.carried_bytes() - bytes_before) / 1e6
    print(f"| {name} | {took_s:.1f} | {megabytes:.1f} | {elections(cluster) - elections_before} | {sum(failures)} of {len(failures)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--backlog", type=int, nargs="+", default=[20_000, 200_000], metavar="WRITES")
    options = parser.parse_args()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-measure-")))
        case = Case("measure", Fault.CUT_OFF, nodes=3, workers=1, is_far=True, memory_limit_bytes=1024 * MIB)
        cluster = Cluster(stack, options.binary.resolve(), directory, case)
        wait_until_stable(cluster)
        far = cluster.nodes[FARTHEST_HOST - 1]
        client = stack.enter_context(closing(far.connect()))
        print("| case | seconds | MB between nodes | elections | other writes that fail |\n|---|--:|--:|--:|--:|")
        for level in ("linearizable", "eventual"):
            write = partial(client.require, "WITH", "large", level, "DEADLINE", 10_000, "DO", "SET", "large", os.urandom(1_000_000))
            measure(cluster, f"one write of 1 MB at `{level}`", write)
        for count in options.backlog:
            cluster.begin(case.fault, far)
            wait_until("a failover", lambda: sum(node.metric("leaderships") for node in cluster.nodes if node is not far) == len(far.tags()))
            for first in range(0, count, PIPELINE_DEPTH):
                keys = range(first, min(first + PIPELINE_DEPTH, count))
                replies = client.pipeline([words("SET@eventual", f"sale:{count}:{key}", VALUE) for key in keys])
                if error := next((reply for reply in replies if reply.is_error), None):
                    raise SystemExit(f"the isolated node rejected a write: {error}")
            measure(cluster, f"a node returns with {count:,} eventual writes", partial(cluster.end, case.fault, far))
            wait_until_stable(cluster)


if __name__ == "__main__":
    main()
