"""The resident memory of a node next to its `--memory-limit`, under loads that strain the limit."""

import argparse
import itertools
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from typing import NamedTuple

from tests.lab import MIB, ErrorReply

from . import stores
from .measuring import pick, table
from .pipelines import BulkConnection
from .shapes import scale, selected, settled_bytes, text

LIMIT_BYTES = 256 * MIB


def values(length: int, prefix: str = "key", command: str = "SET") -> Iterator[str]:
    return (f"{command} {prefix}:{key} {text(key, length)}" for key in itertools.count())


class Run:
    """A cluster with a limit, and a connection to its first node, which is measured."""

    def __init__(self, options: argparse.Namespace, store: stores.Store, limit_bytes: int) -> None:
        self.options, self.store, self.limit_bytes = options, store, limit_bytes
        self.connection = BulkConnection(store.ports[0])

    def close(self) -> None:
        self.connection.close()

    def pause(self, seconds: float) -> None:
        time.sleep(pick(self.options, seconds, seconds / 10))

    def fill(self, length: int, share: float, prefix: str = "key") -> int:
        """Stores values up to a share of the limit, and returns their number."""
        commands, count, step = values(length, prefix), 0, 1 + self.limit_bytes // 100 // (length + 100)
        while self.connection.accounted_bytes() < share * self.limit_bytes:
            self.connection.load(itertools.islice(commands, step))
            count += step
        return count


def small_cache(run: Run) -> None:
    run.connection.run("CONFIG SET maxmemory-policy allkeys-lru")
    run.connection.load(itertools.islice(values(100), run.limit_bytes // 140))


def mostly_deleted(run: Run, lengths: tuple[int, ...] = (200,)) -> None:
    for length in lengths:
        count = run.fill(length, 0.9, prefix=str(length))
        run.connection.load(f"DEL {length}:{key}" for key in range(count) if key % 10)
        run.pause(2)


def flushed(run: Run) -> None:
    run.fill(1000, 0.9)
    run.connection.run("FLUSHALL")


def overwritten(run: Run, command: str = "SET") -> None:
    count = run.fill(4000, 0.8)
    for _ in range(3):
        run.connection.load(itertools.islice(values(4000, command=command), count))


def restarted(run: Run) -> None:
    """The peak is that of the new process."""
    overwritten(run)
    run.close()
    run.store.restart(0)
    stores.until("Quartet", lambda: stores.status(run.options.quartet, run.store).get("ready"))
    run.connection = BulkConnection(run.store.ports[0])


def watched(run: Run) -> None:
    run.connection.run("XINFO STREAM __changes__:key")
    overwritten(run)


def backed_up(run: Run) -> None:
    count = run.fill(4000, 0.9)
    with stores.running("", [], [(run.options.quartet, f"backup backups --at {run.store.addresses} --rate 10m")]):
        run.pause(1)
        run.connection.load(itertools.islice(values(4000), count))


def locks(run: Run) -> None:
    run.connection.load(command for key in range(run.limit_bytes // 240) for command in (f"SET lock:{key} 1", f"DEL lock:{key}"))


def request_ids(run: Run) -> None:
    run.connection.load(f"WITH k{client % 1000} linearizable ID client-{client}:1 DO INCR k{client % 1000}" for client in range(run.limit_bytes // 1000))


class Load(NamedTuple):
    name: str
    apply: Callable[[Run], None]
    nodes: int = 1
    has_node_down: bool = False


LOADS = [
    Load("a cache of 100 B values", small_cache),
    Load("90 % of the keys deleted", mostly_deleted),
    Load("90 % deleted four times, with growing values", partial(mostly_deleted, lengths=(200, 500, 1100, 2200))),
    Load("`FLUSHALL`, then idle", flushed),
    Load("overwrites of 4 kB", overwritten),
    Load("overwrites, then a restart", restarted),
    Load("overwrites, watched", watched),
    Load("overwrites at `eventual`", partial(overwritten, command="SET@eventual")),
    Load("overwrites during a backup", backed_up),
    Load("overwrites, a node down", overwritten, nodes=3, has_node_down=True),
    Load("`SET` and `DEL` of new keys", locks, nodes=3),
    Load("`SET` and `DEL` of new keys, a node down", locks, nodes=3, has_node_down=True),
    Load("one request ID from each of many clients", request_ids),
]


def limit(options: argparse.Namespace) -> str | None:
    limit_bytes = int(LIMIT_BYTES * scale(options))
    peak_target = 1.25 * limit_bytes + 128 * MIB
    failures = []

    def row(load: Load) -> list[str]:
        flags = f"--cores 1 --memory-limit {limit_bytes}"
        with stores.quartet(options.quartet, count=load.nodes, flags=flags) as store, closing(Run(options, store, limit_bytes)) as run:
            if load.has_node_down:
                store.processes[-1].kill()
                run.pause(3)
            try:
                load.apply(run)
            except ErrorReply as rejected:
                failures.append(f"{load.name}: {rejected}")
            process = store.processes[0]
            resident, accounted = settled_bytes(process, pick(options, 30, 0)), run.connection.accounted_bytes()
            sizes = (accounted, resident, 1.15 * accounted + 64 * MIB, process.memory_bytes("VmHWM"), peak_target)
            return [load.name, f"{run.connection.run('DBSIZE'):,}", *(f"{size / MIB:,.0f}" for size in sizes)]

    table([f"MiB, with a limit of {limit_bytes / MIB:,.0f}", "keys", "accounted", "resident", "target", "peak", "target"], map(row, selected(options, LOADS)))
    return "; ".join(failures) or None
