"""Saturates a healthy cluster on a real disk with one kind of load after another. No node may be marked as sick.

    python3 -m tests.sick.saturation [--minutes 30]
"""

import argparse
import itertools
import shlex
import time
from contextlib import ExitStack

from tests.lab.cluster import start_cluster
from tests.lab.processes import Process
from tests.lab.results import Results, run_suite

PHASE_S = 30
SCRIPT = "local n = 0 for i = 1, 300000 do n = n + i end return redis.call('INCR', KEYS[1])"
# The number of nodes that get the load, and the arguments of redis-benchmark.
LOADS = [
    (3, "-c 50 -P 16 SET key:__rand_int__ value"),
    (1, "-c 200 -P 32 SET key:__rand_int__ value"),
    (1, "-c 50 -P 64 GET key:__rand_int__"),
    (3, "-c 8 -r 500 -d 100000 -t set"),
    (1, "-c 50 -P 8 SET@eventual weak:__rand_int__ value"),
    (3, "-c 20 MSET from:__rand_int__ 1 to:__rand_int__ 2"),
    (1, f"-c 4 EVAL {shlex.quote(SCRIPT)} 1 hot"),
    (3, "-c 20 -P 8 HINCRBY@causal cart:__rand_int__ items 1"),
    (1, "-c 4 -r 40 -d 2000000 -t set"),
    (1, "-c 2 KEYS key:*1"),
]


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=30)
    phases = parser.parse_args().minutes * 60 // PHASE_S
    with start_cluster(["", "", ""], on_disk=True) as cluster:
        for count, load in itertools.islice(itertools.cycle(LOADS), phases):
            with ExitStack() as stack:
                clients = []
                for node in cluster.nodes[:count]:
                    command = ["redis-benchmark", "-q", "-l", "-h", node.host.address, "-p", node.ports[0], "-r", 100_000, *shlex.split(load)]
                    clients.append(stack.enter_context(Process(command, cluster.directory / "load.log")))
                for _ in range(PHASE_S):
                    time.sleep(1)
                    # It exits at the first error, which an overloaded cluster may return.
                    clients = [client if client.poll() is None else stack.enter_context(client.restarted()) for client in clients]
            lines = [line for node in cluster.nodes for line in node.log.read_text().splitlines()]
            marks = [line for line in lines if "much more slowly" in line or "applies no entries" in line]
            results.record(load[:60], not marks, "\n".join([*marks, str(cluster.nodes[0].status()["nodes"])]))
            if marks:
                return


if __name__ == "__main__":
    run_suite(main)
