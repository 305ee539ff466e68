"""Clusters whose nodes have different options, and the loads that the cases of `run.py` put on them."""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle, islice

from tests.lab import MIB, Node, Reply, expect, repeating, start_cluster, words

PIPELINE_BYTES = 2 * MIB

start = partial(start_cluster, on_disk=True)


def require(holds: object, what: str) -> None:
    """Prints a requirement with its figures, and ends the case unless it holds."""
    expect(holds, what)
    print(f"  {what}", flush=True)


def names(count: int, prefix: str = "key") -> list[str]:
    return [f"{prefix}:{number}" for number in range(count)]


def fill(node: Node, database: int, keys: Iterable[str], value_bytes: int) -> list[Reply]:
    """Sets the keys to one random value, in pipelines. Returns the errors."""
    value, remaining = os.urandom(value_bytes), iter(keys)
    errors: list[Reply] = []
    with node.session(database=database) as connection:
        while batch := [words("SET", key, value) for key in islice(remaining, min(1000, 1 + PIPELINE_BYTES // value_bytes))]:
            errors += [reply for reply in connection.pipeline(batch) if reply.is_error]
    return errors


@dataclass
class Load:
    """What a background writer has done so far."""

    written_bytes: int = 0
    errors: list[Reply] = field(default_factory=list)


@contextmanager
def writing(node: Node, database: int, keys: Sequence[str], value_bytes: int, per_second: float) -> Iterator[Load]:
    """Overwrites the keys in turn, as a plain client and at most at this rate."""
    load = Load()

    def write() -> Iterator[None]:
        with node.connect(database) as connection:
            for key in cycle(keys):
                if (reply := connection.call("SET", key, os.urandom(value_bytes))).is_error:
                    load.errors.append(reply)
                else:
                    load.written_bytes += value_bytes
                yield

    with repeating([write], 1 / per_second):
        yield load
