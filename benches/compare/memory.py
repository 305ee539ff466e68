"""Resident bytes per key or element of common data shapes, next to Redis and Valkey."""

import argparse
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import NamedTuple

from . import stores
from .measuring import pick, table
from .pipelines import BulkConnection, pipelines
from .shapes import fill, mix, scale, selected, settled_bytes, text

PEERS = {"Redis": "redis-server", "Valkey": "valkey-server"}

# The commands that store a number of units.
Commands = Callable[[int], Iterable[str]]
# An element, from its index in its collection and a number that is unique among all collections.
Element = Callable[[int, int], str]


class Shape(NamedTuple):
    name: str
    units: int
    # The most that Quartet should need with `--scale 4`, as a multiple of the better peer.
    target: float
    commands: Commands


def strings(value: Callable[[int], str]) -> Commands:
    return lambda keys: fill("MSET", keys, lambda key: f"key:{key:012} {value(key)}")


def collections(command: str, size: int, element: Element) -> Commands:
    def commands(keys: int) -> Iterator[str]:
        for key in range(keys):
            elements = [element(index, key * size + index) for index in range(size)]
            yield from fill(f"{command} key:{key:012}", size, elements.__getitem__)

    return commands


def grown(command: str, size: int, element: Element) -> Commands:
    """The collections take turns to get one element, so that each is reallocated among the others."""
    return lambda keys: (f"{command} key:{key:012} {element(index, key * size + index)}" for index in range(size) for key in range(keys))


def large(build: Callable[[str, int, Element], Commands], command: str, keys: int, element: Element) -> Commands:
    """A few collections, whose elements are the units."""
    return lambda elements: build(command, elements // keys, element)(keys)


def field_value(index: int, unique: int) -> str:
    return text(unique, 12) if index % 2 else str(mix(unique) % 100_000)


def shared_field(index: int, unique: int) -> str:
    return f"field_{index:02} {field_value(index, unique)}"


def own_field(index: int, unique: int) -> str:
    return f"f{unique:07x} {field_value(index, unique)}"


def integer(_: int, unique: int) -> str:
    return str(mix(unique) % 10**7)


def member(_: int, unique: int) -> str:
    return f"user:{unique:07}"


def scored(index: int, unique: int) -> str:
    return f"{mix(unique) % 10**6} {member(index, unique)}"


def job(_: int, unique: int) -> str:
    return text(unique, 24)


def sessions(keys: int) -> Iterator[str]:
    return (f"SET session:{text(key, 32)} {text(-key, 32)} EX 86400" for key in range(keys))


def pages(keys: int) -> Iterator[str]:
    return (f"SET key:{key:012} {text(key, 4096)}" for key in range(keys))


def readings(entries: int) -> Iterator[str]:
    for entry in range(entries):
        fields = f"sensor {entry % 999} value {mix(entry) % 10**5} trace {text(entry, 16)}"
        yield f"XADD key:{entry % 10} {1_800_000_000_000 + entry}-0 {fields}"


def bitmaps(keys: int) -> Iterator[str]:
    return (f"SETBIT key:{bit // 20} {mix(bit) % 4_000_000} 1" for bit in range(20 * keys))


SHAPES = [
    Shape("counter", 1_000_000, 0.8, strings(lambda key: str(key % 50_000))),
    Shape("string, 16 B", 1_000_000, 0.9, strings(partial(text, length=16))),
    Shape("string, 100 B", 700_000, 1.0, strings(partial(text, length=100))),
    Shape("string, 32 B, key 40 B, TTL", 700_000, 1.0, sessions),
    Shape("string, 4 KiB", 30_000, 1.05, pages),
    Shape("hash of 5", 400_000, 0.65, collections("HSET", 5, shared_field)),
    Shape("hash of 20", 120_000, 0.65, collections("HSET", 20, shared_field)),
    Shape("hash of 100", 25_000, 0.65, collections("HSET", 100, shared_field)),
    Shape("set of 20 integers", 250_000, 1.1, collections("SADD", 20, integer)),
    Shape("sorted set of 20", 120_000, 1.0, collections("ZADD", 20, scored)),
    Shape("list of 10", 200_000, 1.1, collections("RPUSH", 10, job)),
    Shape("large set, per member", 2_000_000, 0.75, large(collections, "SADD", 10, member)),
    Shape("large sorted set, per member", 1_000_000, 0.95, large(collections, "ZADD", 5, scored)),
    Shape("large list, per 24 B", 2_000_000, 1.05, large(collections, "RPUSH", 10, job)),
    Shape("stream, per entry", 1_000_000, 0.8, readings),
    Shape("HyperLogLog of 100", 40_000, 1.0, collections("PFADD", 100, lambda _, unique: str(unique))),
    Shape("bitmap, 20 of 4 million bits", 300, 0.1, bitmaps),
    Shape("hash of 5, own field names", 400_000, 1.2, collections("HSET", 5, own_field)),
    Shape("hash of 20, own field names", 120_000, 1.2, collections("HSET", 20, own_field)),
    Shape("hash of 100, own field names", 25_000, 1.2, collections("HSET", 100, own_field)),
    Shape("hash of 20, grown by one", 120_000, 1.2, grown("HSET", 20, shared_field)),
    Shape("hash of 20, own field names, grown by one", 120_000, 1.2, grown("HSET", 20, own_field)),
    Shape("set of 20 integers, grown by one", 250_000, 1.2, grown("SADD", 20, integer)),
    Shape("sorted set of 20, grown by one", 120_000, 1.2, grown("ZADD", 20, scored)),
    Shape("list of 10, grown by one", 200_000, 1.2, grown("RPUSH", 10, job)),
    Shape("large set, per member, grown by one", 2_000_000, 1.2, large(grown, "SADD", 10, member)),
    Shape("large sorted set, per member, grown by one", 1_000_000, 1.2, large(grown, "ZADD", 5, scored)),
    Shape("large list, per 24 B, grown by one", 2_000_000, 1.2, large(grown, "RPUSH", 10, job)),
]


def growth(options: argparse.Namespace, store: stores.Store, encoded: list[bytes]) -> tuple[int, int]:
    """By how much the resident and the accounted size grow. A warm-up allocates the buffers that any load needs."""
    process, settle_s = store.processes[0], pick(options, 3, 0)
    with BulkConnection(store.ports[0]) as connection:
        connection.load(f"SET warm:{key % 1000} {text(key, 100)}" for key in range(3000))
        connection.load(f"DEL warm:{key}" for key in range(1000))
        resident, accounted = settled_bytes(process, settle_s), connection.accounted_bytes()
        for pipeline in encoded:
            connection.transfer(pipeline)
        return settled_bytes(process, settle_s) - resident, connection.accounted_bytes() - accounted


def memory(options: argparse.Namespace) -> None:
    peers = {who: program for who, program in PEERS.items() if shutil.which(program)}
    for who in PEERS.keys() - peers.keys():
        print(f"skipping {who}: {PEERS[who]} is not installed", file=sys.stderr)

    def row(shape: Shape) -> list[object]:
        units = max(1, int(shape.units * scale(options)))
        encoded = list(pipelines(shape.commands(units)))
        with stores.quartet(options.quartet, count=1, flags="--cores 1") as store:
            resident, accounted = growth(options, store, encoded)
            with BulkConnection(store.ports[0]) as connection:
                reported = connection.reported_bytes()
        others = []
        for program in peers.values():
            with stores.redis(more="--appendonly no --save ''", program=program) as store:
                others.append(growth(options, store, encoded)[0])
        ratio = f"{resident / min(others):.2f}" if min(others) > 0 else ""
        return [shape.name, *(f"{size / units:,.0f}" for size in (resident, accounted, reported, *others)), ratio, shape.target]

    table(["bytes per", "Quartet", "accounted", "`MEMORY USAGE`", *peers, "× the better", "target"], map(row, selected(options, SHAPES)))
