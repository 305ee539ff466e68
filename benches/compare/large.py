"""The rate and the CPU time of `SET` and `GET` with values of 1, 8 and 64 MiB, next to Redis."""

import random
import time
from argparse import Namespace
from collections.abc import Iterator
from statistics import median

from tests.lab import MIB, encode, expect, stdout_of

from . import stores
from .cpu_time import CpuReading
from .measuring import pick, table

SIZES_MIB = (1, 8, 64)
# A run moves this much, and uses three keys that have three leaders.
RUN_MIB = 192
KEYS = ("b", "c", "a")


def run(store: stores.Store, command: str, value: bytes, count: int) -> tuple[float, float, float]:
    """The rate of one client in MB/s, and the CPU time of the store and of its busiest node for a byte in ns."""
    requests = [encode(("SET", key, value) if command == "SET" else ("GET", key)) for key in KEYS]
    with stores.connect(store.ports[0]) as connection:
        before = CpuReading(store.processes)
        began_s = time.monotonic()
        for number in range(count):
            connection.socket.sendall(requests[number % len(KEYS)])
            reply = connection.read().value()
            expect(reply == "OK" if command == "SET" else len(reply) == len(value), f"{command} has failed")
        took_s = time.monotonic() - began_s
        cpu_ns = before.until_now().scaled(1e9 / (count * len(value)))
        return count * len(value) / took_s / 1e6, cpu_ns.total, cpu_ns.busiest


def large(options: Namespace) -> None:
    def rows(name: str, store: stores.Store) -> Iterator[list[object]]:
        if store.cluster:
            store.cluster.wait_for_newest_protocol()
        for size_mib in pick(options, SIZES_MIB, SIZES_MIB[:1]):
            value, count = random.Random(size_mib).randbytes(size_mib * MIB), pick(options, RUN_MIB // size_mib, len(KEYS))
            runs = [[run(store, command, value, count) for _ in range(options.runs)] for command in ("SET", "GET")]
            yield [f"{name}, {size_mib} MiB", *(median(figures) for of_command in runs for figures in zip(*of_command, strict=True))]

    def all_rows() -> Iterator[list[object]]:
        for name, nodes in (("one node", 1), ("three nodes", 3)):
            with stores.quartet(options.quartet, count=nodes, flags="--cores 1") as store:
                yield from rows(name, store)
        # Only frequent reads get a lease, so this compares the sizes on the same path.
        with stores.quartet(options.quartet, count=3, flags="--cores 1") as store:
            assert store.cluster
            stdout_of(store.cluster.victim.cli("settings", "--local-reads", "off"))
            yield from rows("three nodes without leases", store)
        with stores.redis(more="--save '' --auto-aof-rewrite-percentage 0") as store:
            yield from rows("Redis", store)

    costs = ["CPU ns a byte", "busiest node ns a byte"]
    table(["store, value", "`SET`, MB/s", *costs, "`GET`, MB/s", *costs], all_rows())
