"""Twice the load that the cluster can serve, and its effect on a client that sends little.

It runs on three nodes that share the CPUs with the generator, and on one node with its own CPU.
"""

import os
import sys
from argparse import Namespace
from itertools import product

from . import stores
from .measuring import bench_command, pick, report, table

RATES = ("capacity", "offered", "completed", "rejected")


def overload(options: Namespace) -> None:
    cpus = sorted(os.sched_getaffinity(0))
    size = pick(options, "--keys 100000 --for 5s", "--keys 1000 --for 500ms -c 4")
    pinning = [False, True] if len(cpus) > 1 else [False]
    rows = []
    for is_pinned, operation, run in product(pinning, ["SET", "GET"], range(options.runs)):
        nodes = "1, own CPU" if is_pinned else "3"
        print(f"run {run + 1} of {options.runs}: {operation}, nodes: {nodes}", file=sys.stderr)
        pinned = {"count": 1, "flags": "--cores 1", "wrapper": ["taskset", "-c", str(cpus[0])]}
        with stores.quartet(options.quartet, **(pinned if is_pinned else {})) as store:
            pids = ",".join(str(process.pid) for process in store.processes)
            words = f"overload {size} --pids {pids} {'--reads' if operation == 'GET' else ''}"
            taskset = ["taskset", "-c", str(cpus[1])] if is_pinned else []
            found = report([*taskset, *bench_command(options, store, words)])
        rates = [found[f"{name}_per_s"] for name in RATES]
        probe = [found[phase]["p99_us"] / 1000 for phase in ("probe_idle", "probe_loaded")]
        memory = [found["server_rss_mib_before"], found["server_rss_mib_peak"]]
        recovery = "never" if found["recovery_s"] is None else found["recovery_s"]
        codes = ", ".join(sorted({message.split(" ")[0] for message in found["rejections"]}))
        rows.append([nodes, operation, *rates, *probe, *memory, recovery, codes])
    head = ["nodes", "load", *(f"{name}/s" for name in RATES), "probe p99 ms, idle", "overloaded"]
    table([*head, "MiB before", "MiB peak", "recovery, s", "errors"], rows)
