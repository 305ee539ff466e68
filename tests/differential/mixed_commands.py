"""Generates the requests of `mixed_levels.py`: the commands of `weak_commands.py`, and those that need a strong level."""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from tests.lab import Argv, words

from .offline import now_ms, transaction
from .weak_commands import EXPIRIES, KINDS, REMOVALS, Generator, Key, Schedule

# For each kind of key.
Templates = Mapping[str, Sequence[str]]

STRONG, WEAK = ("linearizable", "sequential"), ("causal", "eventual")
SCRIPT = "return redis.pcall(unpack(ARGV))"
# The test waits for this expiry before its next request.
BRIEF_MS = 1
# Without an option, these are reads. A sequential read need not see the writes of other connections.
READS = ("GETEX KEY", "HGETEX KEY FIELDS 1 NAME")

# OTHER is a second key of the same kind, which is usually in another shard.
WEAK_ALONE = ("DEL KEY OTHER", "UNLINK KEY OTHER", f"PEXPIRE KEY {BRIEF_MS}")
STRONG_ONLY = (
    *("RENAME KEY OTHER", "RENAMENX KEY OTHER", "COPY KEY OTHER REPLACE"),
    *("PEXPIREAT KEY SOON XX", "PEXPIREAT KEY SOON GT", "PEXPIREAT KEY SOON LT"),
)
STRONG_ONLY_BY_KIND = {
    "counter": ("GETSET KEY NUMBER", "SETNX KEY NUMBER", "MSET KEY NUMBER OTHER NUMBER", "MSETNX KEY NUMBER OTHER NUMBER"),
    "float": ("GETDEL KEY", "SET KEY HALF KEEPTTL"),
    "session": ("SET KEY NAME XX GET", "SET KEY NAME IFNE NAME", "SETRANGE KEY INDEX NAME", "MSET KEY NAME OTHER NAME", "GETDEL KEY"),
    "bitmap": ("SETBIT KEY NUMBER 0", "BITOP XOR KEY KEY OTHER", "BITFIELD KEY INCRBY u4 NUMBER 1"),
    "visitors": ("PFMERGE KEY OTHER",),
    "hash": ("HSETNX KEY NAME NUMBER", "HGETDEL KEY FIELDS 1 NAME", "HSETEX KEY FXX FIELDS 1 NAME NUMBER", "HPEXPIREAT KEY SOON FIELDS 1 NAME"),
    "list": ("LPOP KEY", "RPOP KEY 2", "LREM KEY 0 NAME", "LSET KEY 0 NAME", "LTRIM KEY 1 -1", "RPUSHX KEY NAME", "LMOVE KEY OTHER LEFT RIGHT"),
    "set": ("SMOVE KEY OTHER NAME", "SUNIONSTORE KEY KEY OTHER", "SDIFFSTORE KEY KEY OTHER"),
    "scores": ("ZPOPMIN KEY", "ZADD KEY NX NUMBER NAME", "ZADD KEY XX NUMBER NAME", "ZUNIONSTORE KEY 2 KEY OTHER AGGREGATE MAX"),
    "words": ("ZPOPMAX KEY", "ZRANGESTORE KEY OTHER 0 1"),
    "places": ("GEOADD KEY NX NUMBER NUMBER NAME",),
}


@dataclass(frozen=True)
class Request:
    """One command, or those of a transaction."""

    level: str
    commands: list[Argv]

    def lines(self) -> list[Argv]:
        return transaction(self.commands)

    def names(self, key: Key) -> bool:
        return any(key.name.encode() in command for command in self.commands)

    def expires_at_once(self) -> bool:
        return self.commands[0][::2] == words("PEXPIRE", BRIEF_MS)

    def continues_after_past_expiry(self) -> bool:
        """Whether a command follows a GETEX whose time has passed."""
        return any(command[:3:2] == words("GETEX", "PXAT") and int(command[3]) < now_ms() for command in self.commands[:-1])


class Requests:
    def __init__(self, rng: random.Random, schedule: Schedule, weak: Templates = KINDS, strong: Templates = STRONG_ONLY_BY_KIND) -> None:
        self.rng, self.arguments = rng, Generator(rng, schedule)
        self.weak, self.strong = weak, strong

    def next(self, key: Key, other: Key) -> Request:
        rng = self.rng

        def expand(template: str, first: Key = key, second: Key = other) -> Argv:
            return words(*(second.name if word == "OTHER" else self.arguments.argument(word, first, 0) for word in template.split()))

        def weak() -> str:
            return rng.choice(rng.choices([self.weak[key.kind][1:], EXPIRIES, REMOVALS], [72, 20, 8])[0])

        def strong() -> str:
            return rng.choice(rng.choices([self.strong[key.kind], STRONG_ONLY], [2, 1])[0])

        def either() -> str:
            return rng.choice((weak, strong))()

        any_level, strong_level = rng.choice(STRONG + WEAK * 2), rng.choice(STRONG)
        forms = {"command": 62, "transaction": 12, "alone": 3, "strong": 12, "two keys": 5, "script": 4, "keyless script": 2}
        match rng.choices(list(forms), list(forms.values()))[0]:
            case "command":
                template = weak()
                return Request("linearizable" if template in READS and any_level in STRONG else any_level, [expand(template)])
            case "transaction":
                return Request(any_level, [expand(weak()) for _ in range(rng.randint(2, 3))])
            case "alone":
                return Request(any_level, [expand(rng.choice(WEAK_ALONE))])
            case "strong":
                return Request(strong_level, [expand(strong())])
            case "two keys":
                return Request(strong_level, [expand(either()), expand(either(), other, key)])
            case "script":
                command = expand(either())
                declared = [it.name for it in (key, other) if it.name.encode() in command]
                return Request(strong_level, [words("EVAL", SCRIPT, len(declared), *declared, *command)])
        return Request(strong_level, [words("EVAL", SCRIPT, 0, *expand(either()))])
