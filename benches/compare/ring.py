"""What io_uring gains: the rate of SET, divided by that of nodes whose system refuses it. It needs libseccomp.

As a program, this module runs its arguments under that restriction.
"""

import errno
import os
import sys
from argparse import Namespace
from collections.abc import Iterator
from statistics import median

from tests.archive.sandbox import ALLOW, FAIL, Filter

from . import stores
from .loads import LOADS
from .measuring import bench, median_and_range, table

WITHOUT_RING = ("env", f"PYTHONPATH={os.path.abspath(__file__).rsplit('/', 3)[0]}", sys.executable, "-m", __name__)


def ring_batches(store: stores.Store) -> float:
    assert store.cluster
    return sum(node.metric("log_ring_batches_total") for node in store.cluster.nodes)


def ring(options: Namespace) -> str | None:
    loads = [load for load in LOADS if load.name in ("SET, 1", "SET, 64", "SET, 64, pipeline 16")]
    counts: list[tuple[float, float]] = []

    def rows(nodes: int) -> Iterator[list[object]]:
        with stores.quartet(options.quartet, count=nodes) as usual, stores.quartet(options.quartet, count=nodes, first_node=3, wrapper=WITHOUT_RING) as refused:
            for load in loads:
                words = f"--keys 100000 --no-fill --warmup 200ms --for {options.span} --load {load.words}"
                runs = [[bench(options, store, words)["rate"] for store in (usual, refused)] for _ in range(options.runs)]
                yield [load.name, str(nodes), median(own for own, _ in runs), median_and_range([own / max(other, 1) for own, other in runs])]
            counts.append((ring_batches(usual), ring_batches(refused)))

    table(["load, connections", "nodes", "ops/s", "× without io_uring"], (row for nodes in (1, 3) for row in rows(nodes)))
    if not all(usual for usual, _ in counts):
        print("this system refuses io_uring, so both clusters have used the log thread\n")
    return "the filter did not disable io_uring" if any(refused for _, refused in counts) else None


if __name__ == "__main__":
    restriction = Filter(ALLOW)
    restriction.add(FAIL | errno.ENOSYS, "io_uring_setup")
    restriction.load()
    os.execv(sys.argv[1], sys.argv[1:])
