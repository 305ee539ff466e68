"""CPU time per command at three sizes of its data, next to Redis with `appendfsync always`.

It is the time of the whole process, with one pipelined connection.
"""

import argparse
import hashlib
import itertools
import operator
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from statistics import median
from typing import NamedTuple

from tests.lab import Command, encode

from . import stores
from .measuring import pick, table
from .pipelines import BulkConnection
from .shapes import fill, mix, selected, text

SCRIPT = "for i = 1, ARGV[1] do redis.call('HINCRBY', KEYS[1], 'f', 1) end"
VALUE = text(0, 100)
# A round grows until it takes this much CPU time, or has this many operations.
ROUND_S = 0.015
MAX_OPERATIONS = 1024
ROUNDS = 7
# So many messages fit into a socket's buffer, and the subscribers need not read.
MAX_MESSAGES = 256


class Case(NamedTuple):
    name: str
    smallest: int
    # The commands that build the data of a size.
    build: Callable[[int], Iterable[Command]]
    # Commands, separated by `;`. {size} is the size, {any} a random number below it, {keys} as many
    # keys, and {n} counts up. Pairs of commands keep the size constant.
    operation: str
    nodes: int = 1
    has_subscribers: bool = False


def strings(size: int) -> Iterable[Command]:
    return fill("MSET", size, lambda n: f"k{n} {text(n, 100)}")


def a_string(size: int) -> Iterable[Command]:
    return [f"SET k {text(0, size)}"]


def a_sketch(size: int) -> Iterable[Command]:
    return fill("PFADD k", size, str)


def a_hash(size: int) -> Iterable[Command]:
    return fill("HSET k", size, lambda n: f"f{n} {n}")


def a_set(size: int, key: str = "k") -> Iterable[Command]:
    return fill(f"SADD {key}", size, lambda n: f"m{n}")


def two_sets(size: int) -> Iterable[Command]:
    return [*a_set(size), *a_set(size // 2, "{k}2")]


def a_sorted_set(size: int) -> Iterable[Command]:
    return fill("ZADD k", size, lambda n: f"{mix(n) % 10**6} m{n}")


def places(size: int) -> Iterable[Command]:
    """The density is the same at every size."""
    side = size**0.5 / 200
    return fill("GEOADD k", size, lambda n: f"{10 + mix(n) / 2**64 * side:.5f} {50 + mix(-n) / 2**64 * side:.5f} m{n}")


def a_list(size: int) -> Iterable[Command]:
    return fill("RPUSH k", size, lambda n: f"job:{n}")


def a_stream(size: int) -> Iterable[Command]:
    return [*(f"XADD k {n + 1}-0 sensor 7 value {n}" for n in range(size)), "XGROUP CREATE k g 0"]


def pending_entries(size: int) -> Iterable[Command]:
    return [*a_stream(size), *["XREADGROUP GROUP g c COUNT 100 STREAMS k >"] * (size // 100)]


def a_script(_: int) -> Iterable[Command]:
    return [["SCRIPT", "LOAD", SCRIPT]]


CASES = [
    Case("`GET`; keys", 1000, strings, "GET k{any}"),
    Case("`SET`; keys", 1000, strings, f"SET k{{any}} {VALUE}"),
    Case("`SET EX`; keys", 1000, strings, f"SET k{{any}} {VALUE} EX 3600"),
    Case("`DEL`, `SET`; keys", 1000, strings, "DEL k{any}; SET k{any} v"),
    Case("`INCR`; keys", 1000, strings, "INCR n{any}"),
    Case("`SCAN COUNT 100`; keys", 1000, strings, "SCAN 0 COUNT 100"),
    Case("`RANDOMKEY`; keys", 1000, strings, "RANDOMKEY"),
    Case("`APPEND`; bytes", 10_000, a_string, "APPEND k x"),
    Case("`SETRANGE`; bytes", 10_000, a_string, "SETRANGE k {any} x"),
    Case("`SETBIT`; bytes", 10_000, a_string, "SETBIT k {any} 1; SETBIT k {any} 0"),
    Case("`EXPIRE`; bytes", 10_000, a_string, "EXPIRE k 9{n}00"),
    Case("`GETRANGE`; bytes", 10_000, a_string, "GETRANGE k 100 199"),
    Case("`BITCOUNT`; bytes", 10_000, a_string, "BITCOUNT k"),
    Case("`BITPOS`; bytes", 10_000, lambda size: [f"SETBIT k {8 * size - 1} 1"], "BITPOS k 1"),
    Case("`BITOP AND`; bytes", 10_000, a_string, "BITOP AND {{k}}2 k k"),
    Case("`PFADD` of a known element; elements", 100, a_sketch, "PFADD k {any}"),
    Case("`PFCOUNT`; elements", 100, a_sketch, "PFCOUNT k"),
    Case("`HGET`; fields", 1000, a_hash, "HGET k f{any}"),
    Case("`HSET`; fields", 1000, a_hash, "HSET k f{any} {n}"),
    Case("`HGETALL`; fields", 20, a_hash, "HGETALL k"),
    Case("`SISMEMBER`; members", 1000, a_set, "SISMEMBER k m{any}"),
    Case("`SRANDMEMBER 10`; members", 1000, a_set, "SRANDMEMBER k 10"),
    Case("`SADD`, `SPOP`; members", 1000, a_set, "SADD k new{n}; SPOP k"),
    Case("`SMEMBERS`; members", 20, a_set, "SMEMBERS k"),
    Case("`SINTER`; members", 100, two_sets, "SINTER k {{k}}2"),
    Case("`ZADD`; members", 1000, a_sorted_set, "ZADD k {n}1 m{any}"),
    Case("`ZRANK`; members", 1000, a_sorted_set, "ZRANK k m{any}"),
    Case("`ZRANGE` of 100 `WITHSCORES`; members", 1000, a_sorted_set, "ZRANGE k 500 599 WITHSCORES"),
    Case("`ZRANGEBYSCORE LIMIT`; members", 1000, a_sorted_set, "ZRANGEBYSCORE k 0 +inf LIMIT {any} 10"),
    Case("`ZADD`, `ZPOPMIN`; members", 1000, a_sorted_set, "ZADD k {n}000000 new{n}; ZPOPMIN k"),
    Case("`ZUNIONSTORE`; members", 100, a_sorted_set, "ZUNIONSTORE {{k}}2 2 k k"),
    Case("`GEOSEARCH` 1 km; members", 1000, places, "GEOSEARCH k FROMMEMBER m{any} BYRADIUS 1 km ASC"),
    Case("`RPUSH`, `LPOP`; elements", 1000, a_list, "RPUSH k x; LPOP k"),
    Case("`LPUSH`, `LTRIM`; elements", 1000, a_list, "LPUSH k x; LTRIM k 0 {size}"),
    Case("`LINDEX`; elements", 1000, a_list, "LINDEX k {any}"),
    Case("`LRANGE` of 100; elements", 1000, a_list, "LRANGE k 0 99"),
    Case("`LPUSH`, `LREM 1`; elements", 10_000, a_list, "LPUSH k x; LREM k 1 x"),
    Case("`XADD MAXLEN ~`; entries", 300, a_stream, "XADD k MAXLEN ~ {size} * sensor 7 value {n}"),
    Case("`XRANGE` of 100; entries", 300, a_stream, "XRANGE k - + COUNT 100"),
    Case("`XADD`, `XREADGROUP`, `XACK`; pending", 300, pending_entries, "XADD k 999999-{n} a 1; XREADGROUP GROUP g c COUNT 1 STREAMS k >; XACK k g 999999-{n}"),
    Case("`XPENDING`; pending", 300, pending_entries, "XPENDING k g"),
    Case("`EVALSHA`; calls", 1, a_script, f"EVALSHA {hashlib.sha1(SCRIPT.encode()).hexdigest()} 1 k {{size}}"),
    Case("`MGET`, three nodes; keys", 10, strings, "MGET {keys}", nodes=3),
    Case("`PUBLISH`, three nodes; subscribers", 5, lambda _: [], "PUBLISH news{size} hello", nodes=3, has_subscribers=True),
]


def operations(case: Case, size: int) -> Iterator[list[str]]:
    keys = " ".join(f"k{key}" for key in range(size)) if "{keys}" in case.operation else ""
    return (case.operation.format(n=n, any=mix(n) % size, size=size, keys=keys).split(";") for n in itertools.count(1))


@contextmanager
def prepared(options: argparse.Namespace, store: stores.Store, case: Case, size: int) -> Iterator[Callable[[], float]]:
    """Builds the data. Yields a function that runs a round, and returns the CPU µs of all processes per command."""
    with BulkConnection(store.ports[0]) as connection, ExitStack() as subscribers:
        connection.run("FLUSHALL")
        connection.load(case.build(size))
        for port in itertools.islice(itertools.cycle(store.ports), size * case.has_subscribers):
            subscribers.enter_context(stores.connect(port)).require("SUBSCRIBE", f"news{size}")
        pending, count = operations(case, size), 4

        def run() -> tuple[float, int]:
            commands = list(itertools.chain.from_iterable(itertools.islice(pending, count)))
            pipeline = encode(*commands)
            before_s = store.cpu_s()
            connection.transfer(pipeline)
            return store.cpu_s() - before_s, len(commands)

        most = pick(options, MAX_MESSAGES if case.has_subscribers else MAX_OPERATIONS, 4)
        while count < most and run()[0] < ROUND_S:
            count *= 4
        yield lambda: 1e6 * operator.truediv(*run())


def costs_us(options: argparse.Namespace, contestants: list[stores.Store], case: Case, size: int) -> list[float]:
    """The median round of each store. They take turns. The cheapest may be zero: the clock of a running process lags."""
    with ExitStack() as stack:
        runs = [stack.enter_context(prepared(options, store, case, size)) for store in contestants]
        rounds = [[run() for run in runs] for _ in range(pick(options, ROUNDS, 1))]
        return [median(costs) for costs in zip(*rounds, strict=True)]


def cpu(options: argparse.Namespace) -> None:
    factors = pick(options, (1, 10, 100), (1,))

    def row(contestants: list[stores.Store], case: Case) -> list[str]:
        costs = [costs_us(options, contestants, case, case.smallest * factor) for factor in factors]
        worst = (max(of_size[0] / of_size[other] for of_size in costs) for other in range(1, len(contestants)))
        return [case.name, f"{case.smallest:,}", *(f"{own:,.1f} / {redis:,.1f}" for own, redis, *_ in costs), *(f"{ratio:.2f}" for ratio in worst)]

    def rows() -> Iterator[list[str]]:
        for nodes, cases in itertools.groupby(selected(options, CASES), lambda case: case.nodes):
            with ExitStack() as stack:
                binaries = enumerate([options.quartet, *options.before.values()])
                own, *before = (stack.enter_context(stores.quartet(binary, count=nodes, flags="--cores 1", first_node=4 * number)) for number, binary in binaries)
                redis = stack.enter_context(stores.redis(more="--save '' --auto-aof-rewrite-percentage 0"))
                yield from (row([own, redis, *before], case) for case in cases)

    table(["CPU µs, Quartet / Redis; unit of size", "size", *(f"{factor} ×" for factor in factors), *(f"worst × {who}" for who in ("Redis", *options.before))], rows())
