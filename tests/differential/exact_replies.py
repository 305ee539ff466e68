"""Compares replies with Redis's without any normalization: the order of small collections and of claims, and strings beyond 8 MiB.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.exact_replies
"""

import argparse
from collections.abc import Iterator
from random import Random

from tests.lab import MIB, Argv, Connection, Results, run_suite, words

from . import servers

STEPS = 300


def small_collections(random: Random) -> Iterator[str]:
    for _ in range(STEPS):
        number = random.randrange(-40, 40)
        adds = [f"HSET h f{number} {random.random()}", f"SADD s {number**3}", f"ZADD z {random.randrange(9)} m{number}"]
        yield from adds if random.random() < 0.7 else [f"HDEL h f{number}", f"SREM s {number**3}", f"ZREM z m{number}"]
        yield random.choice(["HGETALL h", "HKEYS h", "HVALS h", "HSCAN h 0 COUNT 3", "SMEMBERS s", "SSCAN s 0 COUNT 3", "ZSCAN z 0 COUNT 3"])


def released_entries(random: Random) -> Iterator[str | Argv]:
    """Only released entries are idle for long enough. The script removes their idle time, which is the time of day."""
    script = "local read = redis.call(unpack(ARGV)) for _, entry in ipairs(read and read[1][2] or {}) do entry[3] = 0 end return read"
    yield "XGROUP CREATE jobs g 0 MKSTREAM"
    for number in range(1, STEPS):
        ids = " ".join(str(number - random.randrange(min(number, 12))) for _ in range(3))
        yield f"XADD jobs {random.choice(('', '', '', 'MAXLEN 9 DELREF ', f'MINID {number // 2} ACKED '))}{number} f v"
        yield f"XNACK jobs g {random.choice(('SILENT', 'FAIL'))} IDS 3 {ids}{random.choice(('', ' FORCE'))}"
        claim = f"XREADGROUP GROUP g c{number % 3} COUNT {random.randrange(1, 4)} CLAIM 5000000 STREAMS jobs >"
        yield words("EVAL", script, 1, "jobs", *claim.split())
        yield random.choice([f"XACK jobs g {ids}", "XPENDING jobs g", "XRANGE jobs - +"])


def long_strings(random: Random) -> Iterator[str]:
    """The keys are in different shards."""
    places = [random.randrange(12 * MIB) for _ in range(4)]
    for _ in range(STEPS):
        key, byte = random.choice("ab"), random.choice(places) + random.randrange(3000)
        bit = 8 * byte + random.randrange(8)
        yield random.choice([f"SETBIT {key} {bit} 1", f"SETBIT {key} {bit} 0", f"SETRANGE {key} {byte} text", f"APPEND {key} end", f"BITFIELD {key} INCRBY i64 {bit} -3"])
        yield random.choice([f"GETRANGE {key} {byte} {byte + 2000}", f"BITPOS {key} 1 {byte}", f"BITPOS {key} 0 {bit} -1 BIT", f"BITCOUNT {key} {bit} -9 BIT", f"STRLEN {key}"])
    for operation in ("AND c a b", "OR c a b", "XOR c a b", "NOT c a"):
        yield from (f"BITOP {operation}", "DIGEST c", "BITCOUNT c")
    yield from ("RENAME a d", "COPY d b REPLACE", "DIGEST b", "OBJECT ENCODING b", "GET d")
    yield from (f"SETBIT e {2**32 - 1} 1", "STRLEN e", "BITPOS e 1", f"SETBIT e {2**32} 1", f"SETRANGE e {2**29} x")


def compare(results: Results, both: list[Connection], lines: list[str | Argv]) -> None:
    """The reference is the first connection."""
    reference, quartet = (connection.pipeline(lines) for connection in both)
    different = [case for case in zip(lines, reference, quartet, strict=True) if case[1] != case[2]]
    shown = (f"{line}\n  expected: {expected!s:.300}\n  Quartet:  {found!s:.300}" for line, expected, found in different[:3])
    results.check(not different, "\n".join(shown))


def main(results: Results) -> None:
    options = servers.parse_options(argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0]))
    with servers.start(options.redis, 3) as running:
        both = [Connection(running.redis), Connection(running.standalone[0])]
        for commands in (small_collections, released_entries, long_strings):
            compare(results, both, list(commands(Random(1))))


if __name__ == "__main__":
    run_suite(main)
