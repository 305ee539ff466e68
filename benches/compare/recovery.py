"""The duration of a backup, a restore and the replacement of a node, and their effect on writes."""

import time
from argparse import Namespace
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.lab import attempt, output

from . import stores
from .measuring import bench_command, pick, report, table

VALUE_BYTES = 4096


def recovery(options: Namespace) -> None:
    mib = pick(options, 1024, 2)
    keys = mib * 2**20 // VALUE_BYTES
    with stores.quartet(options.quartet, count=4) as cluster:
        # The last node is killed. As a `redis` store, the load uses only the listed addresses.
        survivors = stores.Store("redis", cluster.ports[:3], cluster.processes[:3], cluster.data_dir)
        at = ["--at", survivors.addresses]
        backups, restored = (str(Path(cluster.data_dir, name)) for name in ("backups", "restored"))

        quartet = partial(output, options.quartet, limit_s=None)

        def replace_node() -> None:
            address = cluster.addresses.split(",")[3]
            nodes = stores.status(options.quartet, survivors)["nodes"]
            (node_id,) = [node["id"] for node in nodes if node["resp"] == address]
            cluster.processes[3].kill()
            quartet("remove", str(node_id), "--force", *at)
            stores.until("a healthy cluster", lambda: attempt(options.quartet, "doctor", *at).returncode == 0)

        report(bench_command(options, survivors, f"--load fill --keys {keys} --value-size {VALUE_BYTES}"))
        tasks: dict[str, Callable[[], object]] = {
            "none": lambda: time.sleep(pick(options, 10, 0.3)),
            "backup": lambda: quartet("backup", backups, *at),
            "backup limited to 50 MiB/s": lambda: quartet("backup", backups, "--rate", "50m", *at),
            "restore into another directory": lambda: quartet("restore", backups, "--data", restored),
            "replace a lost node": replace_node,
        }
        rows = [[name, *during(options, survivors, min(keys, 100_000), task)] for name, task in tasks.items()]
    table([f"task, with {mib} MiB of data", "s", "SET/s", "p50 µs", "p99 µs", "errors"], rows)


def during(
    options: Namespace, store: stores.Store, keys: int, task: Callable[[], object]
) -> list[float | str]:
    """Overwrites keys while `task` runs. Returns its duration and the results of the writes."""
    marker = Path(store.data_dir, "done")
    words = f"--load put --no-fill --keys {keys} --value-size {VALUE_BYTES} -c 16 --warmup 0 --for 600s"
    with ThreadPoolExecutor() as pool:
        writes = pool.submit(report, [*bench_command(options, store, words), "--until", str(marker)])
        start = time.monotonic()
        try:
            task()
            duration_s = time.monotonic() - start
        finally:
            marker.touch()
        found = writes.result()
    marker.unlink()
    latencies = found["latencies"]["all"]
    return [duration_s, found["ops_per_s"], latencies["p50_us"], latencies["p99_us"], str(found["errors"])]
