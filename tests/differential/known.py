"""Every accepted difference between Quartet and Redis 8.8, with its reason. Anything else fails the test.

Each entry is a function whose name the report shows and whose docstring is the reason. Keep entries
narrow, and delete one when its cause is fixed: the report lists those that a run did not see.

* `@part`: a part of a reply differs. Returns Redis's part as Quartet is known to give it; the rest is still compared.
* `@reply`: the whole reply differs, and the stored data does not.
* `@effect`: the reply differs, and the stored data may. The checker brings the command's keys back in step.
* `@hidden`: the replies agree, but the stored data may differ. Returns a test for the parts that may.
* `@avoided`: returns a variant of the command to send to Redis, which does what Quartet is known to do.

Commands that Quartet lacks, and server commands inside scripts and transactions, are not generated and so
not listed; docs/guide/redis-compatibility.md has them.
"""

import math
import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from tests.lab import Argv, Reply

from .arguments import MAX, MIN
from .command import Command, Context

STRING_EDITS = ("APPEND", "SETRANGE", "SETBIT", "BITFIELD", "BITOP")


class Case(NamedTuple):
    """A command with its normalized replies."""

    command: Command
    context: Context
    redis: Reply
    quartet: Reply
    # The seed's commands so far.
    history: Sequence[tuple[Command, Context]] = ()

    def named(self, names: str) -> bool:
        """`names` is a regular expression."""
        return re.fullmatch(names, self.command.name) is not None


Predicate = Callable[[Case], bool]
PartPredicate = Callable[[Reply, Reply], bool]
Hidden = Callable[[Case], PartPredicate | None]
Substitute = Callable[[Command], Argv | None]
Adjustment = Callable[[Case, Reply, Reply], Reply | None]


class Entry(NamedTuple):
    name: str
    applies: Predicate
    diverges: bool


PARTS: list[Adjustment] = []
ENTRIES: list[Entry] = []
HIDDEN: list[Hidden] = []
AVOIDED: list[Substitute] = []


def part(function: Adjustment) -> None:
    PARTS.append(function)


def reply(function: Predicate) -> None:
    ENTRIES.append(Entry(function.__name__, function, False))


def effect(function: Predicate) -> None:
    ENTRIES.append(Entry(function.__name__, function, True))


def hidden(function: Hidden) -> None:
    HIDDEN.append(function)


def avoided(function: Substitute) -> None:
    AVOIDED.append(function)


def adjust(case: Case, redis: Reply, quartet: Reply) -> tuple[str, Reply] | None:
    for function in PARTS:
        if (adjusted := function(case, redis, quartet)) is not None and adjusted != redis:
            return function.__name__, adjusted
    return None


def explain(case: Case) -> Entry | None:
    return next((entry for entry in ENTRIES if entry.applies(case)), None)


def hidden_in(case: Case) -> tuple[str, PartPredicate] | None:
    found = {function.__name__: accepts for function in HIDDEN if (accepts := function(case))}
    return (next(iter(found)), lambda *part: any(accepts(*part) for accepts in found.values())) if found else None


def substitute(command: Command) -> Argv | None:
    return next((argv for function in AVOIDED if (argv := function(command))), None)


def names() -> list[str]:
    return [function.__name__ for function in (*PARTS, *HIDDEN)] + [entry.name for entry in ENTRIES]


def error(value: Reply, pattern: str) -> bool:
    return value.is_error and re.search(pattern.encode(), value.data, re.DOTALL) is not None


def expired_msetex_keys(case: Case) -> set[bytes]:
    commands = (earlier for earlier, _ in case.history if earlier.name == "MSETEX")
    return {key for each in commands if re.search(rb" [EP]XAT \d{1,7}\b", b" ".join(each.upper)) for key in each.keys}


def number(value: Reply) -> float | None:
    try:
        return float(value.data) if value.kind in ("$", ",") else None
    except ValueError:
        return None


# Quartet behaves as Redis 7.0 does, although it reports a later version.


@hidden
def restored_active_time(case: Case) -> PartPredicate | None:
    """DUMP writes streams in the format of Redis 7.0, which has no active time. RESTORE uses the seen time for it."""
    if case.named("RESTORE") and case.command.argv[3].startswith(b"\x13") and not case.redis.is_error:
        return lambda redis, quartet: quartet.kind == "~ms" and (redis.kind == "~ms" or redis.data == b"-1")
    return None


# Redis 8 has changed or added these.


@part
def new_stream_fields(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """XINFO STREAM lacks the fields for idempotent producers and for XNACK."""
    if not case.named("XINFO STREAM") or len(redis.items) % 2:
        return None
    kept = [pair for pair in redis.pairs() if not re.match(b"idmp-|[pi]ids-|nacked-count", pair[0].data)]
    return redis._replace(items=tuple(item for pair in kept for item in pair))


@effect
def forms_of_valkey(case: Case) -> bool:
    """Quartet also has these forms of Valkey, which `valkey_forms` compares with it."""
    is_one = case.named("HSETEX") and case.command.has("NX", "XX") or case.named("BITCOUNT") and len(case.command.argv) == 3
    return is_one and case.redis.is_error


@effect
def field_expiry_syntax(case: Case) -> bool:
    """Redis 8 takes the options of HEXPIRE in any order, and words its syntax errors differently."""
    malformed = "Mandatory argument FIELDS|`numfields` parameter must match|`numFields` should be greater"
    if not case.named("HP?EXPIRE(AT)?") or not error(case.quartet, malformed):
        return False
    return case.redis.is_error or sum(word in (b"NX", b"XX", b"GT", b"LT") for word in case.command.upper) > 1


@part
def unknown_command_text(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """The error for an unknown command mentions arguments even when there are none."""
    return (
        redis._replace(data=redis.data + b", with args beginning with: ")
        if error(redis, "^ERR unknown command '[^']*'$")
        else None
    )


@hidden
def entries_read_not_capped(case: Case) -> PartPredicate | None:
    """Redis 8 caps ENTRIESREAD at the number of entries added, also when XSETID lowers that number."""
    if case.named("XGROUP (CREATE|SETID)|XSETID") and case.command.has("ENTRIESREAD", "ENTRIESADDED") and not case.redis.is_error:
        return lambda redis, quartet: redis.kind == "counter "
    return None


@reply
def reference_counts(case: Case) -> bool:
    """OBJECT REFCOUNT is 1, or the maximum for the small integers that Redis 7 shares. Redis 8 counts internal references."""
    return case.named("OBJECT REFCOUNT") and case.redis.kind == ":" and case.quartet.data in (b"1", b"2147483647")


@effect
def sort_leading_space(case: Case) -> bool:
    """SORT accepts a space before a number, as Redis 7.0 does."""
    if not case.named("SORT(_RO)?") or not error(case.redis, "can't be converted") or case.quartet.is_error:
        return False
    return any(
        b" 1" in earlier.argv[2:] and re.fullmatch("[LR]PUSHX?|LSET|LINSERT|[SZ]ADD|ZINCRBY|[MH]SET", earlier.name)
        for earlier, _ in case.history
    )


# Scripts and transactions.


@part
def binary_verbatim_string(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """A verbatim string must be UTF-8. Other bytes from a script are returned as a bulk string."""
    if redis.kind == "=" and redis.data.decode(errors="ignore").encode() != redis.data:
        return Reply("$", redis.data[4:])
    return None


@reply
def script_arity_error_text(case: Case) -> bool:
    """A script's call with the wrong number of arguments or an unknown subcommand is rejected with another text."""
    texts = [
        ("wrong number of arguments( for|$)", "Wrong number of args calling"),
        ("Unknown Redis command called", "unknown subcommand"),
    ]
    return case.context.mode == "script" and any(
        error(case.redis, redis) and error(case.quartet, quartet) for redis, quartet in texts
    )


@reply
def deferred_publish_count(case: Case) -> bool:
    """PUBLISH in a script or transaction may not yet count a recent change of subscriptions."""
    is_deferred = case.named("S?PUBLISH") and case.context.mode in ("script", "multi")
    return is_deferred and case.redis.kind == case.quartet.kind == ":"


def script_cache_is_local(command: Command) -> bool:
    """SCRIPT FLUSH does not wait for the caches of other nodes, so the test repeats it on every node."""
    return command.name == "SCRIPT FLUSH"


# Streams, sorted sets and geospatial indexes.


@effect
def approximate_xtrim(case: Case) -> bool:
    """Trimming with `~` removes whole hundreds of entries or at least 4 kB, where Redis removes whole nodes of any size."""
    both_counted = case.redis.kind == case.quartet.kind == ":"
    return case.named("XTRIM") and case.command.has("~") and both_counted and int(case.quartet.data) < int(case.redis.data)


@effect
def approximate_xtrim_after_xsetid(case: Case) -> bool:
    """Those hundreds count from the first entry ever added, so ENTRIESADDED moves them. Redis's nodes do not move."""
    is_moved = any(each.has("ENTRIESADDED") and each.keys == case.command.keys for each, _ in case.history)
    return case.named("XTRIM") and case.command.has("~") and case.redis.kind == case.quartet.kind == ":" and is_moved


def exact_trim(case: Case) -> Command | None:
    """An approximate XTRIM without `~` and LIMIT. After it, the lengths must agree.

    This bounds the two entries above, unless a later command of the batch uses the stream.
    """
    if not (case.named("XTRIM") and case.command.has("~") and case.redis.kind == case.quartet.kind == ":"):
        return None
    upper = case.command.upper
    kept = (word for at, word in enumerate(case.command.argv) if word != b"~" and b"LIMIT" not in upper[at - 1 : at + 1])
    return Command(tuple(kept), case.command.keys)


@hidden
def approximate_xadd(case: Case) -> PartPredicate | None:
    """The same holds for XADD."""
    return (lambda redis, quartet: True) if case.named("XADD") and case.command.has("~") and case.redis.kind == "$" else None


@part
def longer_double(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """For a few doubles, Redis's algorithm misses the shortest or the closest digits. Both texts are the same number."""
    if not case.named("B?Z.*|GEO.*|EVAL.*|FCALL") or redis.kind != quartet.kind or (value := number(redis)) is None:
        return None

    def digits(text: bytes) -> bytes:
        return text.partition(b"e")[0].replace(b".", b"").strip(b"-0")

    ours, theirs = digits(quartet.data), digits(redis.data)
    return quartet if number(quartet) == value and ours != theirs and len(ours) == len(digits(b"%r" % value)) else None


@part
def negative_zero(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """A score of -0 is stored as 0."""
    return redis._replace(data=b"0") if case.named("B?Z.*") and redis.data == b"-0" else None


@hidden
def stored_distance_rounding(case: Case) -> PartPredicate | None:
    """Distances differ in their last bits, because replicas must not depend on the system's trigonometry."""
    if case.named("GEO.*") and case.command.has("STOREDIST") and case.redis.kind == ":":
        return lambda redis, quartet: math.isclose(number(redis) or math.nan, number(quartet) or math.nan, rel_tol=1e-9)
    return None


# Bugs in Redis.


@avoided
def bitfield_saturation(command: Command) -> Argv | None:
    """Redis saturates the lowest 64-bit integer to a field's maximum. It gets -2^62, which is equivalent for up to 32 bits."""
    words = command.upper
    narrow = {
        at + 3
        for at in range(len(words) - 3)
        if re.fullmatch(rb"SET I(1|5|8|32) \S+ -9223372036854775808", b" ".join(words[at : at + 4]))
    }
    if command.name != "BITFIELD" or not narrow:
        return None
    return tuple(b"%d" % -(2**62) if at in narrow else word for at, word in enumerate(command.argv))


@effect
def watch_misses_failed_bitfield(case: Case) -> bool:
    """A BITFIELD whose writes all overflow still creates or extends the string, but Redis does not abort its watchers."""
    may_fail = any(each.name == "BITFIELD" and each.has("FAIL") for each in case.context.since_watch)
    changed = not case.context.watched_unchanged
    return case.named("EXEC") and may_fail and changed and case.quartet.is_nil and case.redis.kind == "*"


@effect
def lset_index_overflow(case: Case) -> bool:
    """Redis truncates a 64-bit index of LSET on a small list, and overwrites some element."""
    return case.named("LSET") and case.command.argv[2:3] in ((MIN,), (MAX,)) and error(case.quartet, "index out of range")


@part
def negative_lag(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """After an ENTRIESREAD that was too high, Redis reports a negative lag."""
    return redis._replace(data=b"0") if redis.kind == "counter " and redis.data.startswith(b"-") else None


@reply
def expired_msetex_is_counted(case: Case) -> bool:
    """Redis stores the keys of an MSETEX whose expiry has passed, and DBSIZE counts them until they are removed."""
    if not case.named("DBSIZE") or not case.redis.kind == case.quartet.kind == ":":
        return False
    return 0 < int(case.redis.data) - int(case.quartet.data) <= len(expired_msetex_keys(case))


@reply
def expired_msetex_uses_memory(case: Case) -> bool:
    """MEMORY USAGE finds those keys too."""
    found_only_by_redis = case.named("MEMORY USAGE") and case.redis.kind == ":" and case.quartet.is_nil
    return found_only_by_redis and case.command.argv[2] in expired_msetex_keys(case)


# Quartet's design.


@avoided
def no_cached_cardinality(command: Command) -> Argv | None:
    """PFCOUNT is a pure read and does not cache its result in the value. Redis does not either when given several keys."""
    return (*command.argv, command.argv[1]) if command.name == "PFCOUNT" and len(command.argv) == 2 else None


@effect
def corrupted_hyperloglog(case: Case) -> bool:
    """A HyperLogLog that a string command has damaged is rejected at once. Redis checks only the part that it reads."""
    return case.named("PF.*") and error(case.quartet, "^INVALIDOBJ") and bool(edited_hyperloglogs(case))


def edited_hyperloglogs(case: Case) -> set[bytes]:
    edits = (earlier for earlier, _ in case.history if earlier.name in STRING_EDITS)
    return {key for edit in edits for key in edit.keys if b"hll" in key}


@effect
def edited_hyperloglog_header(case: Case) -> bool:
    """PFADD and PFMERGE write a new header. Redis keeps the header bits that a string command has set."""
    reads_bytes = case.named("GET.*|MGET|SUBSTR|BITCOUNT|BITPOS|BITFIELD.*|SETBIT")
    return reads_bytes and not edited_hyperloglogs(case).isdisjoint(case.command.keys)


@part
def stored_hyperloglog_header(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """The same shows when stored data is compared. Only the unused bytes and the cached cardinality may differ."""
    if not case.named("GET") or edited_hyperloglogs(case).isdisjoint(case.command.keys):
        return None
    return quartet if redis._replace(data=redis.data[:5] + quartet.data[5:16] + redis.data[16:]) == quartet else None


@effect
def score_is_no_position(case: Case) -> bool:
    """A member with a negative or huge score has no position. Redis converts the score to an unsigned integer."""
    if not case.named("GEO(HASH|POS|DIST|SEARCH.*|RADIUSBYMEMBER.*)"):
        return False
    writers = (earlier for earlier, _ in case.history if re.fullmatch("Z.*|COPY|RENAME.*|RESTORE", earlier.name))
    if not any(set(writer.keys) & set(case.command.keys) for writer in writers):
        return False
    if case.named("GEO(HASH|POS)"):
        pairs = zip(case.redis.items, case.quartet.items, strict=False)
        return any(ours.is_nil and not theirs.is_nil for theirs, ours in pairs)
    return case.quartet.is_nil or error(case.quartet, "could not decode requested zset member")


@reply
def encoding_has_no_history(case: Case) -> bool:
    """OBJECT ENCODING is derived from the content; in Redis it also depends on the commands that built the value."""
    pairs = {(b"raw", b"embstr"), (b"raw", b"int"), (b"embstr", b"int"), (b"embstr", b"raw"), (b"int", b"raw")}
    pairs |= {(b"listpack", b"intset"), (b"hashtable", b"intset"), (b"hashtable", b"listpack"), (b"skiplist", b"listpack")}
    pairs |= {(b"quicklist", b"listpack"), (b"listpackex", b"listpack"), (b"hashtable", b"listpackex")}
    return case.named("OBJECT ENCODING") and (case.redis.data, case.quartet.data) in pairs


@effect
def arguments_checked_first(case: Case) -> bool:
    """Arguments are validated before the request reaches its shard. For these commands Redis looks at the key first.

    This excuses only replies about a missing or unsuitable key. With a suitable one, both must reject the arguments alike.
    """
    returns_early = "GETEX|LINDEX|[SHZ]SCAN|XACK|XDEL|XACKDEL|XDELEX|DELEX|GEORADIUSBYMEMBER(_RO)?"
    checks_key_first = (
        "LCS|LSET|RESTORE|Z(DIFF|INTER|UNION)(STORE|CARD)?|HP?(EXPIRE(AT)?|TTL|EXPIRETIME)|HPERSIST|HGET(EX|DEL)"
        "|X(CLAIM|NACK|PENDING|READ|READGROUP|GROUP .*|INFO STREAM)|GEO(DIST|SEARCH.*|RADIUS.*)"
    )
    key_errors = "^(WRONGTYPE|NOGROUP|BUSYKEY)|no such key|requires the key|could not decode|must contain string|should be of string"
    argument_errors = (
        "^ERR (syntax error|value is not|invalid (expire|cursor|longitude)|Invalid|Unrecognized|unsupported unit"
        "|COUNT must|need numeric|If you want both|weight value|LIMIT can|.* cannot be negative|Mandatory"
        "|The `numfields`|Number of fields|unknown subcommand or wrong|The `numids`|Number of IDs|unknown argument"
        "|invalid number of fields|wrong number of arguments( for .hgetex|$)|Only one of|FIELDS keyword|missing expire"
        "|mode must be|numids must|number of IDs doesn|Wrong number of args calling)"
    )
    if not error(case.quartet, argument_errors):
        return False
    if case.redis.is_error:
        return case.named(f"{returns_early}|{checks_key_first}") and error(case.redis, key_errors)
    if case.named("XACKDEL|XDELEX"):
        return set(case.redis.leaves()) == {b"-1"}
    return case.named(returns_early) and case.redis.leaves() in ([], [b"0"])


@part
def line_break_ends_error(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """Line breaks in an argument that ends an error become spaces. Redis drops those at the very end."""
    if not redis.is_error or not quartet.is_error or not any(word.endswith((b"\r", b"\n")) for word in case.command.argv):
        return None
    return quartet if quartet.data.rstrip(b" ") == redis.data.decode(errors="replace").encode() else None


@part
def binary_name_in_error(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """Errors are UTF-8, so other bytes in a quoted name are replaced. Redis keeps them, but ends the name at a zero byte."""
    if not redis.is_error or not quartet.is_error:
        return None
    text = redis.data.decode(errors="replace").encode()
    # `redis.error_reply` adds ERR to a text without a space.
    if case.named("EVAL.*|FCALL") and re.search(rb"\x00.* ", quartet.data) and not quartet.data.startswith(b"ERR "):
        text = text.removeprefix(b"ERR ")
    return quartet if text in (quartet.data, re.sub(rb"\x00[^']*", b"", quartet.data), quartet.data.split(b"\x00")[0]) else None


@part
def binary_arguments_in_error(case: Case, redis: Reply, quartet: Reply) -> Reply | None:
    """Those bytes also count towards the 128 that are quoted of an unknown command's arguments, so the quotation ends earlier."""
    if not error(redis, "^ERR unknown command") or not error(quartet, "with args beginning with: .*(\ufffd|\x00)"):
        return None
    quoted = re.sub("\x00[^']*", "", quartet.data.decode()).rstrip("' \ufffd")
    return quartet if redis.data.decode(errors="replace").startswith(quoted) else None


@effect
def lenient_unsigned_numbers(case: Case) -> bool:
    """Stream IDs and cursors must be plain digits. Redis also takes a leading space, sign or zero, and an empty cursor."""
    odd = {b" 1", b"+1", b"01", b""}
    return error(case.quartet, "Invalid stream ID|invalid cursor|Unrecognized XCLAIM option") and not odd.isdisjoint(
        case.command.argv
    )


@reply
def cursor_range(case: Case) -> bool:
    """SCAN rejects a cursor that it cannot have returned."""
    return (
        case.named("SCAN")
        and error(case.quartet, "invalid cursor")
        and case.command.argv[1].isdigit()
        and int(case.command.argv[1]) >= 2**53
    )


@effect
def repeated_mkstream(case: Case) -> bool:
    """XGROUP CREATE accepts a repeated option even where Redis finds the command too long."""
    return case.named("XGROUP CREATE") and len(case.command.argv) > 8 and error(case.redis, "wrong number of arguments")


@effect
def lenient_score_bounds(case: Case) -> bool:
    """A score bound must be a number. Redis also takes a leading space, and reads an empty bound as 0."""
    return error(case.quartet, "min or max is not a float") and not {b"", b"(", b" 1"}.isdisjoint(case.command.argv)


@reply
def options_checked_before_values(case: Case) -> bool:
    """Both reject a malformed list of options. Quartet reports the syntax error, Redis the first value that it cannot read."""
    commands = "[SZ]INTERCARD|X(REV)?RANGE|XPENDING|XGROUP SETID|B?[LZ]MPOP|RESTORE"
    value_errors = (
        "^ERR (value is not an integer|LIMIT can't be|count should be|Invalid (stream ID|IDLETIME)|invalid (start|end))"
    )
    return case.named(commands) and error(case.redis, value_errors) and error(case.quartet, "^ERR (syntax error$|unknown sub)")


@reply
def first_of_several_errors(case: Case) -> bool:
    """Both reject a command with several invalid arguments, but name different ones."""
    texts = [
        ("GEORADIUSBYMEMBER(_RO)?", "syntax error", "need numeric radius|unsupported unit|radius cannot be"),
        ("B[LZ]MPOP", "count should be", "timeout is"),
    ]
    return any(case.named(name) and error(case.redis, redis) and error(case.quartet, quartet) for name, redis, quartet in texts)


@reply
def xpending_idle_checked_first(case: Case) -> bool:
    """With both an invalid IDLE time and too few or too many arguments, Redis reports the latter."""
    wrong_length = case.named("XPENDING") and case.command.has("IDLE") and not 6 <= len(case.command.argv) <= 9
    return wrong_length and error(case.redis, "syntax error") and error(case.quartet, "not an integer")


@reply
def xpending_extra_argument(case: Case) -> bool:
    """XPENDING rejects an argument after the consumer, which Redis ignores."""
    return (
        case.named("XPENDING") and len(case.command.argv) == 8 and not case.command.has("IDLE") and error(case.quartet, "syntax")
    )


@effect
def lrem_lowest_count(case: Case) -> bool:
    """LREM accepts the lowest 64-bit integer as its count."""
    return case.named("LREM") and case.command.argv[2:3] == (MIN,) and error(case.redis, "out of range")
