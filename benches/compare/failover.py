"""How long writes pause after `kill -9` of a leader, on an idle cluster and under load."""

import shutil
import sys
import time
from argparse import Namespace
from collections import defaultdict
from statistics import median

from . import stores
from .measuring import bench_command, pick, report, table


def failover(options: Namespace) -> None:
    pauses_ms: dict[str, list[float]] = defaultdict(list)
    lost: dict[str, int] = defaultdict(int)
    builds = {"Quartet": options.quartet, **options.before}
    for run in range(pick(options, 2 * options.runs, 1)):
        for name, binary in builds.items():
            print(f"kill {run + 1}: {name}, idle", file=sys.stderr)
            with stores.quartet(binary) as store:
                pauses_ms[f"{name}, idle"].append(idle_pause_ms(store, busiest_node(binary, store), run))
    for run in range(options.runs):
        for name in [*builds, *["etcd"] * bool(shutil.which("etcd"))]:
            print(f"kill {run + 1}: {name}, 8 writers", file=sys.stderr)
            with stores.quartet(builds[name]) if name in builds else stores.etcd() as store:
                victim = busiest_node(builds[name], store) if name in builds else stores.etcd_leader(store)
                timing = pick(options, "--fault-after 4s --for 12s", "--fault-after 1s --for 2s")
                words = f"failover -c 8 {timing} --kill-pid {store.processes[victim].pid}"
                found = report(bench_command(options, store, words))
            pauses_ms[f"{name}, 8 writers"].append(found["longest_gap_ms"])
            lost[f"{name}, 8 writers"] += found["lost"] + found["wrong"]
    rows = [[name, median(ms), min(ms), max(ms), str(lost.get(name, ""))] for name, ms in pauses_ms.items()]
    table(["pause after `kill -9`", "median ms", "shortest", "longest", "writes lost"], rows)


def busiest_node(binary: str, store: stores.Store) -> int:
    """Returns the index of the node that leads the most shards."""
    node = max(stores.status(binary, store)["nodes"], key=lambda node: node["leads"])
    return int(store.addresses.split(",").index(node["resp"]))


def idle_pause_ms(store: stores.Store, victim: int, run: int) -> float:
    """Kills a node, and returns the time until another has acknowledged a write to every shard."""
    writes = [["SET", f"key{number}", "v"] for number in range(256)]
    client = stores.connect(store.ports[victim - 1])
    client.run(*writes)
    time.sleep(0.5 + run % 10 / 100)  # vary the phase of the heartbeats
    store.processes[victim].kill()
    start = time.monotonic()
    client.run(*writes)
    return 1000 * (time.monotonic() - start)
