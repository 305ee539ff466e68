"""Decides what to ask Redis about a command, once Quartet has replied to it.

Mostly that is the command itself. Where a server is free to choose (random members, automatic stream
IDs, the pages of a scan), Redis is asked for the data that shows whether Quartet's choice was valid, and
is made to apply the same choice. These commands take the original's place in its pipeline, transaction
or script, so they see the same state.
"""

import math
import time
from collections import Counter
from collections.abc import Callable
from functools import reduce
from itertools import permutations
from typing import NamedTuple

from tests.lab import Argv, Reply, words

from . import known
from .command import Command
from .normalize import GEO_SEARCHES

SCRATCH = b"differential:scratch"
LEX_RANGES = frozenset(("ZLEXCOUNT", "ZRANGEBYLEX", "ZREMRANGEBYLEX", "ZREVRANGEBYLEX"))
CLOCK_SLACK_MS = 2000


class Expected(NamedTuple):
    """The reply that Quartet should have given. With `diverges`, the two servers may have written different valid data."""

    reply: Reply
    diverges: bool = False


class Reference(NamedTuple):
    commands: list[Argv]
    expected: Callable[[list[Reply]], Expected]


def reference(command: Command, quartet: Reply | None, started_ms: int) -> Reference:
    """`quartet` is None if the command did not run, as in an aborted transaction."""
    argv, name = command.argv, command.name
    if quartet and is_overloaded(quartet):
        return Reference([], lambda _: Expected(quartet))
    if name == "DELIFEQ":
        return conditional_delete(argv)
    if substitute := known.substitute(command):
        return same(substitute)
    if quartet is None or quartet.is_error:
        return same(argv)
    if len(argv) < 2 and name != "RANDOMKEY":
        return same(argv)
    match name:
        case "SPOP":
            return random_pop(argv, quartet)
        case "SRANDMEMBER":
            return random_pick(argv, words("SMEMBERS", argv[1]), 1, 1, quartet)
        case "HRANDFIELD":
            return random_pick(argv, words("HGETALL", argv[1]), 2, 1 + command.has("WITHVALUES"), quartet)
        case "ZRANDMEMBER":
            return random_pick(argv, words("ZRANGE", argv[1], 0, -1, "WITHSCORES"), 2, 1 + command.has("WITHSCORES"), quartet)
        case "RANDOMKEY":
            return random_pick(argv, words("KEYS", "*"), 1, 1, quartet)
        case "SCAN" | "SSCAN" | "HSCAN" | "ZSCAN":
            return scan_page(command, quartet)
        case "XADD" if b"*" in argv and quartet.kind == "$":
            return automatic_id(argv, quartet, started_ms)
        case "SORT" | "SORT_RO" if b"nosort" in argv and not command.has("STORE"):
            return unsorted(command, quartet)
        case "ZINTER" | "ZINTERSTORE" | "ZUNION" | "ZUNIONSTORE":
            return combined_scores(command, quartet)
        case _ if name in LEX_RANGES or (name in ("ZRANGE", "ZRANGESTORE") and command.has("BYLEX")):
            return lexical_range(command, quartet)
        case _ if name in GEO_SEARCHES and len(argv) > 2:
            return geo_search(command, quartet)
    return same(argv)


def is_overloaded(quartet: Reply) -> bool:
    """A busy cluster may reject a request in this way. It has then applied nothing, so Redis must not either.

    Any other TRYAGAIN is compared like every reply, and so is a difference.
    """
    return quartet.is_error and quartet.data.startswith(b"TRYAGAIN overloaded: ")


def same(argv: Argv) -> Reference:
    return Reference([argv], lambda replies: Expected(replies[0]))


def shape(reply: Reply) -> Reply:
    return Reply(reply.kind, b"", tuple(map(shape, reply.items)))


def rows(reply: Reply, width: int) -> list[tuple[bytes | float, ...]]:
    leaves = reply.leaves()
    return [tuple(leaves[at : at + width]) for at in range(0, len(leaves), width)]


def scored_rows(reply: Reply, width: int) -> list[tuple[bytes | float, ...]]:
    """Scores count by value here; other commands compare their spelling."""
    return [(row[0], *map(float, row[1:])) for row in rows(reply, width)]


def accept_if(is_valid: bool, quartet: Reply, redis: Reply) -> Expected:
    if is_valid:
        return Expected(quartet)
    return Expected(redis if redis != quartet else Reply("-", b"(a reply that is consistent with the stored data)"))


def conditional_delete(argv: Argv) -> Reference:
    """DELIFEQ is Valkey's name for Redis's `DELEX key IFEQ value`. GET supplies Valkey's error for other types."""
    if len(argv) != 3:
        return Reference(
            [words("GET")], lambda replies: Expected(replies[0]._replace(data=replies[0].data.replace(b"'get'", b"'delifeq'")))
        )
    commands = [words("GET", argv[1]), words("DELEX", argv[1], "IFEQ", argv[2])]
    return Reference(commands, lambda replies: Expected(replies[0] if replies[0].is_error else replies[1]))


def random_pop(argv: Argv, quartet: Reply) -> Reference:
    """Popping from a copy gives the type and length of the reply; SREM proves that the members were distinct and present."""
    members = quartet.leaves()
    commands = [words("COPY", argv[1], SCRATCH), words("SPOP", SCRATCH, *argv[2:]), words("DEL", SCRATCH)]
    commands += [words("SREM", argv[1], *members)] if members else []

    def expected(replies: list[Reply]) -> Expected:
        removed_all = not members or replies[3].data == b"%d" % len(members)
        return accept_if(shape(replies[1]) == shape(quartet) and removed_all, quartet, replies[1])

    return Reference(commands, expected)


def random_pick(argv: Argv, read_all: Argv, stored_width: int, width: int, quartet: Reply) -> Reference:
    def expected(replies: list[Reply]) -> Expected:
        redis, stored = replies
        if shape(redis) != shape(quartet):
            return Expected(redis)
        split = scored_rows if read_all[0] == b"ZRANGE" else rows
        picked = split(quartet, width)
        may_repeat = len(argv) > 2 and argv[2].startswith(b"-")
        are_stored = set(picked) <= {row[:width] for row in split(stored, stored_width)}
        return accept_if(are_stored and (may_repeat or len(set(picked)) == len(picked)), quartet, redis)

    return Reference([argv, read_all], expected)


def scan_rows(command: Command, page: Reply) -> list[tuple[bytes | float, ...]]:
    if command.name == "ZSCAN":
        return scored_rows(page.items[1], 2)
    return rows(page.items[1], 2 if command.name == "HSCAN" and not command.has("NOVALUES") else 1)


def scan_page(command: Command, quartet: Reply) -> Reference:
    """A page is a part of the full result, and all of it if it both starts and ends at cursor 0."""
    at = 1 if command.name == "SCAN" else 2
    everything = (*command.argv[:at], b"0", *command.argv[at + 1 :], b"COUNT", b"100000")

    def expected(replies: list[Reply]) -> Expected:
        redis, full = replies
        if redis.is_error or [item.kind for item in quartet.items] != ["$", "*"]:
            return Expected(redis)
        page, stored = Counter(scan_rows(command, quartet)), Counter(scan_rows(command, full))
        is_complete = command.argv[at] == quartet.items[0].data == b"0"
        are_strings = all(item.kind == "$" for item in quartet.items[1].items)
        return accept_if(are_strings and (page == stored if is_complete else page <= stored), quartet, full)

    return Reference([command.argv, everything], expected)


def automatic_id(argv: Argv, quartet: Reply, started_ms: int) -> Reference:
    """Redis accepts Quartet's ID only if it is above the stream's last one. An ID that is not from the clock must equal Redis's own."""
    milliseconds = quartet.data.split(b"-")[0]
    if not milliseconds.isdigit() or not started_ms - CLOCK_SLACK_MS <= int(milliseconds) <= time.time() * 1000 + CLOCK_SLACK_MS:
        return same(argv)
    at = argv.index(b"*")
    return same((*argv[:at], quartet.data, *argv[at + 1 :]))


def unsorted(command: Command, quartet: Reply) -> Reference:
    """`SORT ... BY nosort` returns a set in any order, so LIMIT selects any of its members."""
    argv = command.argv
    at = command.upper.index(b"LIMIT") if command.has("LIMIT") else len(argv)
    width = max(1, len(command.after("GET")))

    def groups(reply: Reply) -> Counter[tuple[Reply, ...]]:
        return Counter(reply.items[start : start + width] for start in range(0, len(reply.items), width))

    def expected(replies: list[Reply]) -> Expected:
        kind, redis, full = replies
        if kind.data != b"set":
            return Expected(redis)
        same_size = (redis.kind, len(redis.items)) == (quartet.kind, len(quartet.items))
        return accept_if(same_size and groups(quartet) <= groups(full), quartet, redis)

    return Reference([words("TYPE", argv[1]), argv, argv[:at] + argv[at + 3 :]], expected)


def lexical_range(command: Command, quartet: Reply) -> Reference:
    """Redis documents the result as unspecified unless all scores are equal."""
    source = command.argv[2 if command.name == "ZRANGESTORE" else 1]

    def expected(replies: list[Reply]) -> Expected:
        stored, redis = replies
        if stored.is_error or len({row[1] for row in scored_rows(stored, 2)}) < 2 or redis.kind != quartet.kind:
            return Expected(redis)
        return Expected(quartet, diverges=redis.kind == ":")

    return Reference([words("ZRANGE", source, 0, -1, "WITHSCORES"), command.argv], expected)


def combined_scores(command: Command, quartet: Reply) -> Reference:
    """Scores are unspecified if they depend on the order of additions, or if a weight makes one NaN in an intersection."""
    argv, stores = command.argv, command.name.endswith("STORE")
    try:
        count = int(argv[1 + stores])
        first_weight = len(argv) - command.upper[::-1].index(b"WEIGHTS") if command.has("WEIGHTS") else 0
        sources = argv[2 + stores :][:count]
        weights = [float(argv[first_weight + at]) if first_weight else 1.0 for at in range(len(sources))]
    except (IndexError, ValueError):
        return same(argv)

    def is_ambiguous(terms: list[float]) -> bool:
        if command.name.startswith("ZINTER") and any(map(math.isnan, terms)):
            return True
        return len({reduce(lambda a, b: nan_to_zero(a + b), map(nan_to_zero, order)) for order in permutations(terms)}) > 1

    def expected(replies: list[Reply]) -> Expected:
        *inputs, redis = replies
        if redis.is_error:
            return Expected(redis)
        terms: dict[bytes | float, list[float]] = {}
        for weight, stored in zip(weights, inputs, strict=True):
            for member, score in scored_rows(stored, 2):
                terms.setdefault(member, []).append(weight * float(score))
        if not any(map(is_ambiguous, terms.values())):
            return Expected(redis)
        width = 1 + command.has("WITHSCORES")
        same_members = sorted(redis.leaves()[::width]) == sorted(quartet.leaves()[::width])
        return Expected(quartet if same_members else redis, diverges=stores)

    return Reference([*(words("ZUNION", 1, source, "WITHSCORES") for source in sources), argv], expected)


def nan_to_zero(number: float) -> float:
    return 0.0 if math.isnan(number) else number


def geo_search(command: Command, quartet: Reply) -> Reference:
    """With ANY, or among members at one position, the server chooses which matches to return and in which order."""
    argv = command.argv
    source = argv[2 if command.name == "GEOSEARCHSTORE" else 1]
    stores = command.name == "GEOSEARCHSTORE" or command.has("STORE", "STOREDIST")
    commands = [words("ZRANGE", source, 0, -1, "WITHSCORES"), argv]
    if not stores:
        counts = {at + step for at, word in enumerate(command.upper) if word == b"COUNT" for step in (0, 1)}
        commands.append(tuple(word for at, word in enumerate(argv) if at not in counts and word.upper() != b"ANY"))

    def names(reply: Reply) -> Counter[bytes]:
        return Counter(item.leaves()[0] for item in reply.items)

    def expected(replies: list[Reply]) -> Expected:
        stored, redis = replies[:2]
        if stored.is_error or redis.is_error:
            return Expected(redis)
        scores = [float(row[1]) for row in scored_rows(stored, 2)]
        # Scores from ZADD are not positions: most decode to one corner of the map, and some are out of range.
        if not all(1e13 < score < 2**52 and score.is_integer() for score in scores):
            return Expected(quartet, diverges=stores) if redis.kind == quartet.kind else Expected(redis)
        if len(set(scores)) == len(scores) and not command.has("ANY"):
            return Expected(redis)
        if stores:
            return Expected(redis, diverges=True)
        return accept_if(len(redis.items) == len(quartet.items) and names(quartet) <= names(replies[2]), quartet, redis)

    return Reference(commands, expected)
