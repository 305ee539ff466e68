"""Rewrites the unspecified parts of a reply into one form, and lists where two replies differ.

Unordered collections are sorted. Times that depend on the clock get the kind `~ms` or `~s`; two of them
are equal if they are no further apart than the seed has been running.
"""

from collections.abc import Callable, Iterator

from tests.lab import AGGREGATES, Reply

from .arguments import FAR_FUTURE_S, MAX, MIN
from .command import Command

UNORDERED = frozenset(
    ("HKEYS", "HVALS", "KEYS", "SDIFF", "SINTER", "SMEMBERS", "SUNION", "PUBSUB CHANNELS", "PUBSUB SHARDCHANNELS")
)
GEO_SEARCHES = frozenset(
    ("GEORADIUS", "GEORADIUS_RO", "GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO", "GEOSEARCH", "GEOSEARCHSTORE")
)
CLOCK_FIELDS = (b"idle", b"inactive", b"seen-time", b"active-time")
# These describe how a server stores a stream.
STORAGE_FIELDS = (b"radix-tree-keys", b"radix-tree-nodes")
# These get a kind of their own, by which `known.py` can recognize them.
COUNTER_FIELDS = (b"entries-read", b"lag")
UNIT_MS = {"~ms": 1, "~s": 1000}


def with_items(reply: Reply, change: Callable[[Reply], Reply]) -> Reply:
    return reply._replace(items=tuple(map(change, reply.items)))


def sort_items(reply: Reply) -> Reply:
    return reply._replace(items=tuple(sorted(reply.items)))


def sort_pairs(reply: Reply) -> Reply:
    if len(reply.items) % 2:
        return reply
    return reply._replace(items=tuple(item for pair in sorted(reply.pairs()) for item in pair))


def sort_unordered_types(reply: Reply) -> Reply:
    if not reply.items:
        return reply
    reply = with_items(reply, sort_unordered_types)
    return sort_items(reply) if reply.kind == "~" else sort_pairs(reply) if reply.kind == "%" else reply


def clock(reply: Reply, unit: str, exact_from: int | None = None) -> Reply:
    """Negative integers are status codes and stay exact."""
    if reply.kind == ":" and int(reply.data) >= 0 and (exact_from is None or int(reply.data) < exact_from):
        return reply._replace(kind=unit)
    return with_items(reply, lambda item: clock(item, unit, exact_from))


def clock_at(row: Reply, index: int) -> Reply:
    return row._replace(items=tuple(clock(item, "~ms") if at == index else item for at, item in enumerate(row.items)))


def stream_info(reply: Reply) -> Reply:
    """One map of XINFO, which RESP2 sends as a flat array."""
    items: list[Reply] = []
    for name, value in reply.pairs():
        if name.data in CLOCK_FIELDS:
            value = clock(value, "~ms")
        elif name.data in COUNTER_FIELDS:
            value = Reply("counter ", b"unknown" if value.is_nil else value.data)
        elif name.data in STORAGE_FIELDS:
            value = Reply(value.kind)
        elif name.data in (b"groups", b"consumers"):
            value = with_items(value, stream_info)
        elif name.data == b"pending":
            value = with_items(value, lambda row: clock_at(row, len(row.items) - 2))
        items += (name, value)
    return reply._replace(items=tuple(items))


def claimed_entries(reply: Reply) -> Reply:
    """Their order follows the idle times, and the two servers do not deliver in the same milliseconds."""
    if reply.items and all(len(row.items) == 4 and row.items[2].kind == ":" for row in reply.items):
        rows = sorted(reply.items, key=lambda row: (row.items[0].data, row.items[3].data))
        return reply._replace(items=tuple(clock_at(row, 2) for row in rows))
    return with_items(reply, claimed_entries)


def normalize(command: Command, reply: Reply) -> Reply:
    match command.name:
        case name if name in UNORDERED:
            reply = sort_items(reply)
        case name if name in GEO_SEARCHES and not command.has("ASC", "DESC", "COUNT"):
            reply = reply._replace(items=tuple(sorted(reply.items, key=Reply.leaves)))
        case "HGETALL":
            reply = sort_pairs(reply)
        case "FUNCTION LIST":
            reply = sort_items(with_items(reply, lambda library: with_items(library, sort_items)))
        case "TTL" | "HTTL":
            reply = clock(reply, "~s")
        case "PTTL" | "HPTTL":
            reply = clock(reply, "~ms")
        case "EXPIRETIME" | "HEXPIRETIME":
            reply = clock(reply, "~s", FAR_FUTURE_S)
        case "PEXPIRETIME" | "HPEXPIRETIME":
            reply = clock(reply, "~ms", FAR_FUTURE_S * 1000)
        case "OBJECT IDLETIME":
            reply = clock(reply, "~s")
        case "XPENDING" if len(command.argv) > 3:
            reply = with_items(reply, lambda row: clock_at(row, 2))
        case "XREADGROUP" if command.has("CLAIM"):
            reply = claimed_entries(reply)
        case "XINFO STREAM":
            reply = stream_info(reply)
        case "XINFO CONSUMERS" | "XINFO GROUPS":
            reply = with_items(reply, stream_info)
        case "MEMORY USAGE" if reply.kind == ":" and reply.data.isdigit() and int(reply.data) > 0:
            reply = Reply(":", b"positive")
        case "DUMP" | "FUNCTION DUMP" if reply.kind == "$":
            # The `dump` scenarios check payloads by restoring them.
            reply = Reply("$", b"payload")
    return sort_unordered_types(reply)


def differences(redis: Reply, quartet: Reply, tolerance_ms: int) -> Iterator[tuple[Reply, Reply]]:
    """The smallest corresponding parts of two normalized replies that are not equal."""
    if redis == quartet:
        return
    if redis.kind != quartet.kind or len(redis.items) != len(quartet.items):
        yield redis, quartet
    elif redis.kind in AGGREGATES:
        for left, right in zip(redis.items, quartet.items, strict=True):
            yield from differences(left, right, tolerance_ms)
    elif redis.kind not in UNIT_MS or abs(int(redis.data) - int(quartet.data)) * UNIT_MS[redis.kind] > tolerance_ms:
        yield redis, quartet


def saturate(redis: Reply, quartet: Reply) -> Reply:
    """Lua rounds the largest integers up to 2^63. Converting that back is undefined in C: x86 gives the minimum, Arm the maximum."""
    if (redis, quartet) == (Reply(":", MIN), Reply(":", MAX)):
        return quartet
    if redis.items and len(redis.items) == len(quartet.items):
        return redis._replace(items=tuple(map(saturate, redis.items, quartet.items)))
    return redis


def restore_types(redis: Reply, quartet: Reply) -> Reply:
    """JSON has one kind of string and one null. Gives those in Quartet's reply the types that Redis's have."""
    if (redis.kind, quartet.kind) in (("+", "$"), ("*-1", "$-1")):
        return quartet._replace(kind=redis.kind)
    return quartet._replace(items=(*map(restore_types, redis.items, quartet.items), *quartet.items[len(redis.items) :]))
