"""Measures what one slow disk costs the clients of the other nodes. This is a benchmark, and fails only on errors.

Each line has the rates from 15 s after the fault, divided by the lower of two others: with that node healthy, and
with it killed.

    python3 -m tests.sick.rates [--nodes 3] [--fsync-ms 20 200 2000] [--leader shard-0 metadata]
"""

import argparse
import itertools
import time
from contextlib import ExitStack

from tests.lab.results import Results, run_suite
from tests.sick import cluster as sick

PERIOD_S = 5


def measure(results: Results, nodes: int, fsync_ms: int, leader: str) -> None:
    with sick.start(nodes) as cluster, ExitStack() as stack:
        status = cluster.nodes[0].status()
        victim_id = status["shards"][0]["leader"] if leader == "shard-0" else status["directory_placement"]["leader"]
        victim = next(node for node in cluster.nodes if node.status()["node"] == victim_id)
        load = sick.Load(stack, [node for node in cluster.nodes if node is not victim])
        healthy = load.rates(PERIOD_S)
        with sick.slow_disk(victim, fsync_ms):
            time.sleep(sick.ADAPTATION_S)
            load.errors.clear()
            slow = load.rates(PERIOD_S)
            errors = load.errors.copy()
            victim.kill()
        time.sleep(3)
        killed = load.rates(PERIOD_S)
        ratios = ", ".join(f"{kind} {slow[kind] / min(healthy[kind], killed[kind]):.2f}" for kind in sick.COMMANDS)
        results.record(f"{nodes} nodes, {fsync_ms} ms at the leader of {leader}: {ratios}", not errors, str(errors[:3]))


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 5])
    parser.add_argument("--fsync-ms", type=int, nargs="+", default=[20, 200, 2000])
    parser.add_argument("--leader", nargs="+", choices=["shard-0", "metadata"], default=["shard-0", "metadata"])
    options = parser.parse_args()
    for case in itertools.product(options.nodes, options.fsync_ms, options.leader):
        measure(results, *case)


if __name__ == "__main__":
    run_suite(main)
