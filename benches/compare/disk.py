"""The bytes that a node writes to disk for each byte of keys and values, and its restart time."""

import argparse
import itertools
import time
from pathlib import Path

from . import stores
from .costs import restart_s
from .measuring import pick, table
from .pipelines import BulkConnection
from .shapes import mix, scale, text

KEYS, HOT_KEYS = 1_000_000, 1000
KEY_BYTES, VALUE = 16, text(0, 1000)
# Snapshots keep up with this rate. A higher one would make the WAL longer, and the figures better.
WRITES_PER_S = 10_000
PIPELINE = 500
RESTARTS = 4


def written_bytes(store: stores.Store) -> int:
    lines = Path(f"/proc/{store.processes[0].pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["wchar"])


def disk(options: argparse.Namespace) -> None:
    keys, numbers = max(HOT_KEYS, int(KEYS * scale(options))), itertools.count()

    def overwrite(store: stores.Store, among: int, count: int) -> float:
        before, began = written_bytes(store), time.monotonic()
        with BulkConnection(store.ports[0]) as connection:
            for done in range(0, count, PIPELINE):
                time.sleep(max(0, began + done / WRITES_PER_S - time.monotonic()))
                connection.load(f"SET key:{mix(number) % among:012} {VALUE}" for number in itertools.islice(numbers, PIPELINE))
        return (written_bytes(store) - before) / count / (KEY_BYTES + len(VALUE))

    def restart(store: stores.Store) -> float:
        overwrite(store, keys, keys // 2 // RESTARTS)
        return float(restart_s(store, keys))

    def row(who: str, binary: str) -> list[str | float]:
        with stores.quartet(binary, count=1, flags="--cores 1") as store:
            with BulkConnection(store.ports[0]) as connection:
                connection.load(f"SET key:{key:012} {VALUE}" for key in range(keys))
            # The loaded keys get their snapshots first.
            overwrite(store, HOT_KEYS, keys)
            hot = overwrite(store, HOT_KEYS, keys)
            overwrite(store, keys, keys // 2)
            uniform = overwrite(store, keys, keys)
            return [who, hot, uniform, max(restart(store) for _ in range(pick(options, RESTARTS, 1)))]

    builds = {"Quartet": options.quartet, **options.before}
    table([f"bytes written per byte, {keys:,} keys", f"{HOT_KEYS:,} hot keys", "uniform", "slowest restart, s"], itertools.starmap(row, builds.items()))
