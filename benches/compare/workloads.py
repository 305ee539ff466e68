"""The loads of `transactions`: transactions, scripts, multi-key commands and bulk loads."""

import hashlib
import random
from collections.abc import Callable

from tests.lab import encode

from .generator import Draw, Load, Mark, Steps

KEYS = 100_000
VALUE = "x" * 100
MULTI, EXEC = encode(["MULTI"]), encode(["EXEC"])

LIMITER = """
local mine, all = redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])
if mine == 1 then redis.call('EXPIRE', KEYS[1], 600) end
return (mine <= tonumber(ARGV[1]) and all <= tonumber(ARGV[2])) and 1 or 0"""
# Like BullMQ's scripts, these use a few keys that all clients share, and one undeclared key.
ADD = """
local id = redis.call('INCR', KEYS[1])
redis.call('HSET', ARGV[1] .. id, 'data', ARGV[2])
redis.call('LPUSH', KEYS[2], id)
return id"""
TAKE = """
local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
if id then redis.call('SET', ARGV[1] .. id .. ':lock', 'mine', 'PX', 30000) end
return id"""
POP = "return redis.call('SET', KEYS[2], redis.call('RPOP', KEYS[1]) or '')"
FINISH = """
redis.call('DEL', ARGV[1] .. ARGV[2], ARGV[1] .. ARGV[2] .. ':lock')
redis.call('INCR', KEYS[2])
return redis.call('LREM', KEYS[1], -1, ARGV[2])"""
SCRIPTS = {text: hashlib.sha1(text.encode()).hexdigest() for text in (LIMITER, ADD, TAKE, POP, FINISH)}


def template(*words: object) -> bytes:
    """An encoded command that takes a number for each `######`. That is faster than encoding."""
    return encode(words).replace(b"######", b"%06d")


def multi(count: int) -> Load:
    """A transaction that increments `count` random keys."""
    increment = template("INCR", "n:######")

    def load(draw: Draw, _prefix: str) -> Steps:
        while True:
            yield MULTI + b"".join(increment % draw(KEYS) for _ in range(count)) + EXEC, count + 2
            yield Mark.DONE

    return load


def watch(accounts: int) -> Load:
    """An optimistic transfer between two accounts, repeated until it succeeds."""

    def load(draw: Draw, prefix: str) -> Steps:
        while True:
            first = draw(accounts)
            a, b = f"{prefix}:{first}", f"{prefix}:{(first + 1 + draw(accounts - 1)) % accounts}"
            while True:
                lines = yield encode(["WATCH", a, b]) + encode(["GET", a]) + encode(["GET", b]), 3
                values = [line for line in lines[1:] if line[:1] != b"$" or line == b"$-1"]
                x, y = (0 if value == b"$-1" else int(value) for value in values)
                lines = yield MULTI + encode(["SET", a, x - 1]) + encode(["SET", b, y + 1]) + EXEC, 4
                if lines[-1] != b"*-1":
                    break
                yield Mark.AGAIN
            yield Mark.DONE

    return load


def limiter(draw: Draw, prefix: str) -> Steps:
    """A rate limiter with a counter per user and one for all users."""
    while True:
        user = f"{prefix}:user:{draw(1000)}"
        yield encode(["EVALSHA", SCRIPTS[LIMITER], 2, user, f"{prefix}:all", 100, 10**9]), 1
        yield Mark.DONE


def queue(_draw: Draw, prefix: str) -> Steps:
    """A job that three scripts add, take and finish."""
    names = ("id", "wait", "active", "done", "job:")
    ids, wait, active, done, job = (f"{prefix}:{name}" for name in names)
    while True:
        yield encode(["EVALSHA", SCRIPTS[ADD], 2, ids, wait, job, VALUE]), 1
        lines = yield encode(["EVALSHA", SCRIPTS[TAKE], 2, wait, active, job]), 1
        if lines[0] != b"$-1":
            yield encode(["EVALSHA", SCRIPTS[FINISH], 2, active, done, job, lines[1].decode()]), 1
            yield Mark.DONE


def backlog(draw: Draw, prefix: str) -> Steps:
    """A direct push and a script's pop, on one of four lists of 200,000 jobs."""
    if (yield encode(["SETNX", "backlog:filled", 1]), 1) == [b":1"]:
        for number in range(4 * 100):
            yield encode(["RPUSH", f"backlog:{number % 4}", *["waiting-job"] * 2_000]), 1
    while True:
        jobs = f"backlog:{draw(4)}"
        yield encode(["LPUSH", jobs, VALUE]), 1
        yield encode(["EVALSHA", SCRIPTS[POP], 2, jobs, f"{prefix}:current"]), 1
        yield Mark.DONE


def pushpop(_draw: Draw, prefix: str) -> Steps:
    """A job as in Sidekiq: a transaction pushes it, BRPOP takes it, and a transaction counts it."""
    jobs, counter = f"{prefix}:q", f"{prefix}:processed"
    while True:
        push = encode(["SADD", f"{prefix}:queues", "q"]) + encode(["LPUSH", jobs, VALUE])
        yield MULTI + push + EXEC, 4
        yield encode(["BRPOP", jobs, 2]), 1
        yield MULTI + encode(["INCR", counter]) + encode(["INCR", f"{counter}:today"]) + EXEC, 4
        yield Mark.DONE


def strings(name: bytes, count: int) -> Load:
    """SET, GET, MSET or MGET of `count` random keys."""
    command = template(name, *(["s:######", VALUE] if name.endswith(b"SET") else ["s:######"]) * count)

    def load(draw: Draw, _prefix: str) -> Steps:
        while True:
            yield command % tuple(draw(KEYS) for _ in range(count)), 1
            yield Mark.DONE

    return load


LOADS: dict[str, Load] = {
    "multi2": multi(2),
    "multi10": multi(10),
    "watch-cold": watch(KEYS),
    "watch-hot": watch(8),
    "limiter": limiter,
    "queue": queue,
    "backlog": backlog,
    "pushpop": pushpop,
    "mset10": strings(b"MSET", 10),
    "mget10": strings(b"MGET", 10),
    "set": strings(b"SET", 1),
    "get": strings(b"GET", 1),
}

# The number of keys that one record writes, and its commands for a random number below KEYS.
BULK: dict[str, tuple[int, Callable[[int], list[bytes]]]] = {
    "bulk-set": (1, lambda n: [encode(["SET", f"s:{n}", VALUE])]),
    "bulk-rpush": (1, lambda n: [encode(["RPUSH", f"l:{n}", VALUE])]),
    "bulk-hset-zadd": (
        2,
        lambda n: [encode(["HSET", f"h:{n}", "data", VALUE]), encode(["ZADD", "index", n, n])],
    ),
    "bulk-set-rpush": (
        2,
        lambda n: [encode(["SET", f"s:{n}", VALUE]), encode(["RPUSH", f"q:{n % 100}", n])],
    ),
    "bulk-mset10": (
        10,
        lambda n: [encode(["MSET", *(it for i in range(10) for it in (f"s:{n + i}", VALUE))])],
    ),
}


def bulk(name: str, depth: int) -> tuple[Load, int]:
    """Returns a load whose operation is a pipeline of about `depth` writes, and the exact number.

    The pipelines are encoded in advance, or the store would wait for the generator.
    """
    writes, record = BULK[name]
    records = max(depth // writes, 1)
    pipelines = []
    for _ in range(max(KEYS // depth, 1)):
        commands = [it for _ in range(records) for it in record(random.randrange(KEYS))]
        pipelines.append((b"".join(commands), len(commands)))

    def load(draw: Draw, _prefix: str) -> Steps:
        while True:
            yield pipelines[draw(len(pipelines))]
            yield Mark.DONE

    return load, records * writes
