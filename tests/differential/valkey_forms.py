"""Compares the options that Valkey has and Redis lacks with Valkey's replies, and requires that each other command and option of
Valkey is rejected by name.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.valkey_forms
"""

from collections.abc import Iterator
from random import Random

from tests.lab import TOOLS, Argv, Connection, DevCluster, Results, memory_directory, run_suite, start_redis

from .command_table import alternatives
from .exact_replies import compare

STEPS = 1_000


def commands(random: Random) -> Iterator[str | Argv]:
    for _ in range(STEPS):
        key, number = random.choice("abc"), random.randrange(-9, 9)
        conditions = " ".join(random.choice(choices) for choices in (("NX", "XX", "XX XX", "NX XX"), ("FNX", "FXX", "KEEPTTL", "EXAT 4102444800")))
        yield random.choice([f"SET {key} text{number}", f"ZADD {key} {number} m{number}", f"DEL {key}", f"DEL {key}"])
        key = random.choice("abc")
        yield f"HSETEX {key} {conditions} FIELDS 2 f{number % 2} {number} g v"
        yield from (f"HMGET {key} f0 f1 g", f"HPEXPIRETIME {key} FIELDS 2 f0 g", f"BITCOUNT {key} {number}")
        yield f"ZSCAN {key} 0 {random.choice(('NOSCORES', 'MATCH m-* NOSCORES', 'NOSCORES COUNT 1', 'MATCH NOSCORES'))}"


def main(results: Results) -> None:
    with start_redis(str(TOOLS / "valkey/bin/valkey-server")) as valkey, DevCluster(parent=memory_directory()) as cluster:
        with Connection(valkey) as theirs, Connection(cluster.addresses("resp")[0]) as ours:
            for _, _, asked, expected, found in alternatives(theirs, ours):
                results.check(expected == found, f"{asked}: expected {expected}, but found {found}")
        compare(results, [Connection(valkey), Connection(cluster.addresses("standalone")[0])], list(commands(Random(1))))


if __name__ == "__main__":
    run_suite(main)
