"""Eviction: hit ratios next to a Redis that holds as many keys, and the rate of SET at the limit."""

import argparse
import random
from itertools import accumulate
from statistics import median

from tests.lab import Connection

from . import stores
from .measuring import bench, pick, table

VALUE = "v" * 1000
PIPELINE = 200


def hit_percent(clients: list[Connection], read: str, trace: list[int]) -> float:
    """Reads each key, always at the same node, and writes it after a miss. The second half counts."""
    misses = 0
    for first in range(0, len(trace), PIPELINE):
        for node, client in enumerate(clients):
            keys = [f"key:{key}" for key in trace[first : first + PIPELINE] if key % len(clients) == node]
            values = client.require_all([[read, key] for key in keys])
            absent = [key for key, value in zip(keys, values, strict=True) if value.is_nil]
            client.require_all([["SET", key, VALUE] for key in absent])
            misses += len(absent) * (first >= len(trace) // 2)
    return 100 - 200 * misses / len(trace)


def limit_redis(client: Connection, policy: str, keys: int) -> None:
    """Sets the limit to the memory that this many keys need."""
    for first in range(0, keys, 20):
        client.require_all([["SET", f"key:{key}", VALUE] for key in range(first, first + 20)])
    used = client.info("memory", "used_memory")
    client.run(["FLUSHALL"], ["CONFIG", "SET", "appendonly", "no", "maxmemory-policy", policy, "maxmemory", used])


def hit_ratios(options: argparse.Namespace) -> None:
    keys, requests = pick(options, (100_000, 200_000), (10_000, 10_000))
    weights = list(accumulate(rank**-0.99 for rank in range(1, keys + 1)))
    trace = random.Random(1).choices(range(keys), cum_weights=weights, k=requests)
    rows: list[list[object]] = []
    for policy in ("allkeys-random", "allkeys-lru", "allkeys-lfu"):
        row: list[object] = [policy]
        for read in ("GET", "GET@eventual"):
            with stores.quartet(options.quartet) as store:
                clients = [stores.connect(port) for port in store.ports]
                clients[0].run(["CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", keys * 118])
                row.append(f"{hit_percent(clients, read, trace):.1f}")
                held = int(clients[0].run(["DBSIZE"]))
        with stores.redis() as store:
            client = stores.connect(store.ports[0])
            limit_redis(client, policy, held)
            rows.append([*row, f"{hit_percent([client], 'GET', trace):.1f}", held, int(client.run(["DBSIZE"]))])
    table(["policy", "hits, %", "at `eventual`", "Redis", "keys", "keys in Redis"], rows)


def write_rates(options: argparse.Namespace) -> None:
    """Nearly every SET adds a key, and so evicts one at the limit."""
    rows: list[list[object]] = []
    with stores.quartet(options.quartet) as unlimited, stores.quartet(options.quartet, first_node=3) as full:
        stores.connect(full.ports[0]).run(["CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "32mb"])
        for store in (unlimited, full):
            bench(options, store, "--keys 200000 --for 10ms")
        for name, load in (("SET, 64", "put"), ("SET, 64, pipeline 16", "put --pipeline 16")):
            words = f"--keys 10000000 --no-fill --for {options.span} --load {load}"
            runs = [[bench(options, store, words)["rate"] for store in (unlimited, full)] for _ in range(options.runs)]
            ratios = [at_limit / usual for usual, at_limit in runs]
            rows.append([name, median(run[1] for run in runs), f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"])
    table(["load, connections", "ops/s at the limit", "× without a limit"], rows)


def cache(options: argparse.Namespace) -> None:
    hit_ratios(options)
    write_rates(options)
