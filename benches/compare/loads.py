"""The loads of `speed`, `cores`, `counts` and `shards`."""

import hashlib
from typing import NamedTuple


class BenchLoad(NamedTuple):
    """A load of `quartet bench`."""

    name: str
    # What follows `--load`.
    words: str
    # If only Quartet has this load: the one of the other stores that it is compared with.
    like: str | None = None


class CommandLoad(NamedTuple):
    """A command for `redis-benchmark`, which runs for a number of requests and not for a time."""

    name: str
    words: str
    # Its requests for each second of `--span`.
    requests: int


Load = BenchLoad | CommandLoad

LARGE_VALUES = BenchLoad("SET, 64, 4 KiB", "put --value-size 4096 --keys 10000")
LOADS = [
    BenchLoad("SET, 1", "put -c 1"),
    BenchLoad("SET, 64", "put"),
    BenchLoad("SET, 256", "put -c 256"),
    BenchLoad("SET, 64, pipeline 16", "put --pipeline 16"),
    BenchLoad("GET, 64", "get"),
    BenchLoad("GET, 64, follows slots", "get --follow-slots", "GET, 64"),
    BenchLoad("GET, 64, eventual", "get --consistency eventual", "GET, 64"),
    BenchLoad("GET, 64, pipeline 16", "get --pipeline 16"),
    BenchLoad("GET, 64, pipeline 16, follows slots", "get --pipeline 16 --follow-slots", "GET, 64, pipeline 16"),
    BenchLoad("SET, 64, eventual", "put --consistency eventual", "SET, 64"),
    LARGE_VALUES,
]

LIMITER = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 3600) end return n"
COMMAND_LOADS = [
    # `__rand_int__` has twelve digits, so these are the keys of `quartet bench`.
    CommandLoad("MGET of 10, 64", "MGET" + " key:__rand_int__" * 10, 12_000),
    CommandLoad("HSET, 64", "HSET hash:__rand_int__ field " + "v" * 100, 12_000),
    CommandLoad("rate limiter, 64", f"EVALSHA {hashlib.sha1(LIMITER.encode()).hexdigest()} 1 n:__rand_int__", 8_000),
]
