"""Prints what an archiver costs: the nodes' CPU time per write, and the age of the restorable time.

    QUARTET_BIN=target/release/quartet python3 -m tests.archive.cost
"""

import statistics
import time

from tests.lab import Node, attempt, repeating

from .rig import LIMIT_S, Rig

ROUNDS = 25
WRITES = 200_000


def cpu_s_of_writes(nodes: list[Node]) -> float:
    before = sum(node.process.cpu_s() for node in nodes)
    host, port = nodes[0].at.rsplit(":", 1)
    load = ("-t", "set", "-n", WRITES, "-d", 100, "-r", 100_000, "-c", 32, "-P", 8, "-q")
    attempt("redis-benchmark", "-h", host, "-p", port, *load, limit_s=LIMIT_S).check_returncode()
    return sum(node.process.cpu_s() for node in nodes) - before


def main() -> None:
    ratios: list[float] = []
    ages_s: list[float] = []
    with Rig() as rig:
        nodes = rig.start(5)
        cpu_s_of_writes(nodes)

        def note_age() -> None:
            ages_s.append(time.time() - nodes[1].metric("restorable_timestamp_seconds"))

        for _ in range(ROUNDS):
            # Both sides pay for reading the metric.
            with repeating([lambda: nodes[1].metric("restorable_timestamp_seconds")], 0.5):
                without_s = cpu_s_of_writes(nodes)
            archiver = rig.follow()
            time.sleep(1)
            with repeating([note_age], 0.5):
                ratios.append(cpu_s_of_writes(nodes) / without_s)
            rig.stop(archiver)
    print(f"CPU time with an archiver: median {statistics.median(ratios):.3f}, {min(ratios):.3f} to {max(ratios):.3f}")
    print(f"age of the restorable time: median {statistics.median(ages_s):.1f} s, at most {max(ages_s):.1f} s")


if __name__ == "__main__":
    main()
