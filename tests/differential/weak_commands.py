"""Generates the causal and eventual commands of `offline.py`."""

import random
from dataclasses import dataclass

from tests.lab import Argv, words

# Expiries that no test outlasts are whole multiples of this from its start.
LONG_MS = 1_000_000_000

EXPIRIES = (
    *["PEXPIREAT KEY SOON"] * 8,
    *("PEXPIREAT KEY SOON NX", "PEXPIREAT KEY SOON NX", "PEXPIREAT KEY PAST", "PEXPIREAT KEY LATE", "EXPIREAT KEY LATE_S"),
    *("PEXPIRE KEY LONG", "EXPIRE KEY LONG_S", "EXPIRE KEY LONG_S NX", "PERSIST KEY"),
)
REMOVALS = ("DEL KEY", "UNLINK KEY", "DELEX KEY")
# For each kind of key, a read of its whole value, and then its writes.
KINDS = {
    "counter": ("GET KEY", "INCR KEY", "DECR KEY", "INCRBY KEY NUMBER", "DECRBY KEY NUMBER", "SET KEY NUMBER PXAT SOON"),
    "float": ("GET KEY", "INCRBYFLOAT KEY HALF", "INCRBYFLOAT KEY HALF", "GETEX KEY PXAT SOON"),
    "session": (
        *("GET KEY", "SET KEY NAME", "SET KEY NAME PXAT SOON", "SET KEY NAME PXAT PAST", "MSET KEY NAME", "SETEX KEY LONG_S NAME"),
        *("PSETEX KEY LONG NAME", "APPEND KEY NAME", "APPEND KEY NAME", "GETEX KEY PXAT SOON", "GETEX KEY PXAT SOON"),
        *("GETEX KEY PXAT PAST", "GETEX KEY EX LONG_S", "GETEX KEY PERSIST", "GETEX KEY", "INCR KEY"),
    ),
    "bitmap": ("GET KEY", "SETBIT KEY NUMBER 1"),
    "visitors": ("PFCOUNT KEY", "PFADD KEY NAME", "PFADD KEY NAME NUMBER", "PFADD KEY"),
    "hash": (
        *("HGETALL KEY", "HSET KEY NAME NUMBER", "HSET KEY NAME NUMBER NAME NAME", "HMSET KEY NAME NUMBER", "HDEL KEY NAME NAME"),
        *("HINCRBY KEY NAME NUMBER", "HINCRBYFLOAT KEY NAME HALF", "HGETEX KEY FIELDS 1 NAME", "SADD KEY NAME"),
    ),
    "list": (
        *("LRANGE KEY 0 -1", "LPUSH KEY NAME", "RPUSH KEY NUMBER", "RPUSH KEY NAME NAME", "LTRIM KEY 0 INDEX", "LTRIM KEY -3 -1"),
        "HSET KEY NAME NUMBER",
    ),
    "set": ("SMEMBERS KEY", "SADD KEY NAME", "SADD KEY NAME NAME", "SREM KEY NAME NAME"),
    "scores": (
        *("ZRANGE KEY 0 -1 WITHSCORES", "ZADD KEY NUMBER NAME", "ZADD KEY CH NUMBER NAME HALF NAME", "ZADD KEY GT CH NUMBER NAME"),
        *("ZADD KEY LT NUMBER NAME NUMBER NAME", "ZADD KEY INCR HALF NAME", "ZINCRBY KEY NUMBER NAME", "ZREM KEY NAME"),
        *("ZREMRANGEBYSCORE KEY 0 NUMBER", "ZREMRANGEBYRANK KEY 0 -4"),
    ),
    "words": ("ZRANGE KEY 0 -1", "ZADD KEY 0 NAME", "ZADD KEY 0 NAME 0 NAME", "ZREMRANGEBYLEX KEY [b (d"),
    "places": ("ZRANGE KEY 0 -1 WITHSCORES", "GEOADD KEY NUMBER NUMBER NAME", "ZREM KEY NAME"),
}


def names() -> set[str]:
    """The commands that are generated."""
    return {template.split()[0] for templates in (EXPIRIES, REMOVALS, *KINDS.values()) for template in templates}


@dataclass(frozen=True)
class Key:
    name: str
    kind: str

    def reads(self) -> list[Argv]:
        """Its type, value and expiry. A command of another type may have created it."""
        values = dict.fromkeys((KINDS[self.kind][0], "HGETALL KEY", "SMEMBERS KEY"))
        return [words(*template.replace("KEY", self.name).split()) for template in ("TYPE KEY", *values, "PEXPIRETIME KEY")]


@dataclass(frozen=True)
class Schedule:
    """Time is divided into windows. Keys expire only between two of them."""

    start_ms: int
    window_ms: int

    def start_of(self, window: int) -> int:
        return self.start_ms + window * self.window_ms


class Generator:
    def __init__(self, rng: random.Random, schedule: Schedule) -> None:
        self.rng, self.schedule = rng, schedule

    def commands(self, key: Key, window: int) -> list[Argv]:
        """One command, or those of a transaction."""
        count = 1 if self.rng.random() < 0.75 else self.rng.randint(2, 4)
        return [self.command(key, window) for _ in range(count)]

    def command(self, key: Key, window: int) -> Argv:
        (templates,) = self.rng.choices([KINDS[key.kind], EXPIRIES, REMOVALS, ["PEXPIRETIME KEY"]], [58, 37, 2, 3])
        return words(*(self.argument(word, key, window) for word in self.rng.choice(templates).split()))

    def argument(self, word: str, key: Key, window: int) -> str | int:
        rng, schedule = self.rng, self.schedule
        match word:
            case "KEY":
                return key.name
            case "NAME":
                return rng.choice("abcdef")
            case "NUMBER":
                return rng.randrange(20)
            case "INDEX":
                return rng.randrange(1, 6)
            case "HALF":
                return f"{rng.randrange(-5, 10)}.5"
            case "SOON":
                return schedule.start_of(window + rng.choice((1, 2, 2, 3, 3, 5)))
            case "PAST":
                return schedule.start_of(window - rng.randrange(3))
            case "LATE" | "LATE_S":
                return (schedule.start_ms + rng.randint(1, 3) * LONG_MS) // (1 if word == "LATE" else 1000)
            case "LONG" | "LONG_S":
                return rng.randint(1, 3) * LONG_MS // (1 if word == "LONG" else 1000)
        return word
