"""Write latency in a shard that holds a very large set, with and without a snapshot in progress."""

import json
from argparse import Namespace
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Any

from tests.lab import Connection

from . import stores
from .measuring import bench_command, pick, report, table

# The key that `quartet bench --load toggle --tags s` uses.
SET_KEY = "{s}key:set"
MEMBERS_PER_COMMAND = 500


def bigset(options: Namespace) -> None:
    members, window_count, duration = pick(options, (1_000_000, 40, "2s"), (1000, 2, "200ms"))
    loads = {
        "SET in the same shard": "--load put --keys 1000 -c 16",
        "SADD and SREM on the set": f"--load toggle --keys {members} -c 4",
    }
    windows: list[list[dict[str, Any]]] = []
    has_snapshot: list[bool] = []
    with stores.quartet(options.quartet) as store, ThreadPoolExecutor() as pool:
        clients = [stores.connect(port) for port in store.ports]
        shard = create_set(clients[0], members)
        common = f"--tags s --no-fill --warmup 0 --for {duration}"
        commands = [bench_command(options, store, f"{words} {common}") for words in loads.values()]
        for _ in range(window_count):
            before = snapshot_indexes(clients, shard)
            windows.append(list(pool.map(report, commands)))
            has_snapshot.append(snapshot_indexes(clients, shard) != before)
    groups: dict[tuple[str, str], list[dict[str, Any]]] = defaultdict(list)
    next_has_snapshot = [*has_snapshot[1:], False]
    for window, finished, next_finished in zip(windows, has_snapshot, next_has_snapshot, strict=True):
        # A window just before a finished snapshot may contain its start, so it is left out.
        if finished or not next_finished:
            for name, found in zip(loads, window, strict=True):
                groups[name, "yes" if finished else "no"].append(found)
    head = ["load", "snapshot", "windows", "ops/s", "p50 µs", "p99 µs", "p99.9 µs"]
    table([*head, "worst p99.9 µs", "errors"], [[*key, *summary(groups[key])] for key in sorted(groups)])


def create_set(client: Connection, members: int) -> int:
    """Fills the set and returns its shard."""
    client.run(["CONSISTENCY", "linearizable", "DEADLINE", 60_000])
    for first in range(0, members, MEMBERS_PER_COMMAND):
        numbers = range(first, min(first + MEMBERS_PER_COMMAND, members))
        client.run(["SADD", SET_KEY, *(f"m{number:08}" for number in numbers)])
    return int(json.loads(client.run(["QUARTET", "WHERE", SET_KEY]))["shard"])


def snapshot_indexes(clients: list[Connection], shard: int) -> list[int]:
    """Returns the log index of the shard's latest snapshot at each node."""
    views = [json.loads(client.run(["QUARTET", "STATUS"])) for client in clients]
    return [one["local"]["snapshot"] for view in views for one in view["shards"] if one["shard"] == shard]


def summary(reports: list[dict[str, Any]]) -> list[float | str]:
    latencies = [found["latencies"]["all"] for found in reports]
    return [
        str(len(reports)),
        median(found["ops_per_s"] for found in reports),
        *(median(one[key] for one in latencies) for key in ("p50_us", "p99_us", "p99.9_us")),
        max(one["p99.9_us"] for one in latencies),
        str(sum(found["errors"] for found in reports)),
    ]
