"""Runs generated commands on a Redis with an append-only file, imports that file, and compares the data.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.aof --seed 1 --seeds 10

Redis logs many commands in another form than it received them. The import must accept every such form,
and produce the data that Redis itself loads from the file.
"""

import argparse
import math
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from random import Random

from tests.lab import Argv, Connection, Reply, Results, quartet_binary, run_suite, wait_for, words

from . import known, servers
from .checker import Checker, Statistics
from .clients import Clients
from .command import command
from .generator import Generator
from .normalize import normalize
from .templates import FAMILIES

DATABASES = (0, 1)
ROUNDS = 300
# The exit code of an import that lists something.
INCOMPLETE = 3
LIBRARIES = command("FUNCTION", "LIST", "WITHCODE")
CALL = "return redis.pcall(unpack(ARGV))"
# The forms that the main test does not generate: only the import accepts them, or their replies differ.
TRIM = "(MAXLEN [= | ~] count | MINID [= | ~] id | MAXLEN ~ count LIMIT count) (KEEPREF | DELREF | ACKED)"
EXTRA = {
    "streams": (
        f"XADD stream {TRIM} newid field value",
        f"XTRIM stream {TRIM}",
        "XADD stream (IDMP consumer member | IDMPAUTO consumer) * field value",
        "XCFGSET stream IDMP-MAXSIZE positive",
        "XREADGROUP GROUP group consumer [COUNT count] CLAIM 0 STREAMS stream >",
    ),
    "strings": ("INCREX num [BYINT integer | BYFLOAT float] [EX seconds | PERSIST]",),
    "keys": ("MOVE key (0 | 1)", "COPY key key DB (0 | 1) [REPLACE]", "SWAPDB 0 1"),
}


def batch(generator: Generator, redis: Connection, more: Mapping[str, Sequence[str]] = EXTRA) -> list[Argv]:
    """A few commands: plain, in a transaction or from scripts."""
    random = generator.random
    # With ANY, each server chooses which matches to store.
    commands = [known.substitute(each) or each.argv for each in generator.commands(5) if not each.has("ANY")]
    extra = [template for family in generator.families for template in more.get(family, ())]
    if extra and random.random() < 0.3:
        commands.append(generator.expand(random.choice(extra)).argv)
    match random.choices(("plain", "multi", "script", "select", "restore", "library"), (40, 8, 8, 2, 2, 1))[0]:
        case "multi":
            return [words("MULTI"), *commands, words("EXEC")]
        case "script":
            return [words("EVAL", CALL, 0, *argv) for argv in commands]
        case "select":
            return [words("SELECT", random.choice(DATABASES))]
        case "restore":
            source, target, ttl = generator.expand("key key (0 | millis)").argv
            return [words("RESTORE", target, ttl, redis.call("DUMP", source).data, "REPLACE")]
        case "library":
            name, payload = random.choice("abc"), redis.require("FUNCTION", "DUMP").data
            code = f"#!lua name={name}\nredis.register_function('{name}', function() return {random.randrange(9)} end)"
            changes = [("DELETE", name), ("RESTORE", payload, random.choice(("APPEND", "REPLACE", "FLUSH")))]
            return [words("FUNCTION", *each) for each in (("LOAD", "REPLACE", code), *random.sample(changes, random.randrange(3)))]
    return commands


def edited_hyperloglogs(commands: list[Argv]) -> set[bytes]:
    edits = (argv for argv in commands if any(word.upper() in words(*known.STRING_EDITS) for word in argv))
    return {word for argv in edits for word in argv if b"hll" in word}


def rewrite(redis: Connection, has_preamble: bool) -> None:
    redis.require("CONFIG", "SET", "aof-use-rdb-preamble", "yes" if has_preamble else "no")
    redis.require("BGREWRITEAOF")
    states = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
    wait_for("Redis to rewrite its AOF", lambda: all(redis.info("persistence", each) == "0" for each in states))


def is_documented(case: known.Case, redis: Reply, quartet: Reply) -> bool:
    """A consumer's active time restarts. The import computes STOREDIST itself, with Quartet's rounding."""
    if case.named("XINFO STREAM"):
        return "~ms" in (redis.kind, quartet.kind) and Reply(":", b"-1") in (redis, quartet)
    return case.named("ZRANGE") and math.isclose(known.number(redis) or math.nan, known.number(quartet) or math.nan, rel_tol=1e-9)


def run_seed(seed: int, running: servers.Servers) -> list[str]:
    """Returns the differences."""
    random, clients, checker = Random(seed), Clients(running, standalone=False), Checker(Statistics(), False)
    generator, redis = Generator(random, list(FAMILIES)), clients.open(0, 0, 2).redis
    for connection in clients.control().both:
        connection.require("FLUSHALL")
        connection.require("FUNCTION", "FLUSH")
    rewrite(redis, has_preamble=True)
    rewrite_at = random.randrange(3 * ROUNDS)
    edited: set[bytes] = set()
    for at in range(ROUNDS):
        commands = batch(generator, redis)
        redis.pipeline(commands)
        edited |= edited_hyperloglogs(commands)
        if at == rewrite_at:
            rewrite(redis, has_preamble=random.random() < 0.5)
    redis.require("DEBUG", "LOADAOF")
    directory = Path(redis.require("CONFIG", "GET", "dir").items[1].data.decode(), "appendonlydir")
    host, port = running.nodes[0]
    result = subprocess.run([quartet_binary(), "import", str(directory), "--at", f"{host}:{port}"], capture_output=True, check=False)
    *issues, summary = result.stderr.decode(errors="replace").splitlines()
    # The import must list what it rejects because of `known.corrupted_hyperloglog`.
    rejected = [issue for issue in issues if "(INVALIDOBJ" in issue and edited]
    found = [issue for issue in issues if "without its records of XADD IDMP" not in issue and issue not in rejected]
    if result.returncode != (INCOMPLETE if issues else 0):
        found.append(f"exit code {result.returncode}: {summary}")
    if len({str(normalize(LIBRARIES, connection.call(*LIBRARIES.argv))) for connection in clients.control().both}) > 1:
        found.append("the function libraries differ")
    for database in DATABASES:
        client = clients.control(0, database)
        listed = {key for key in edited for issue in rejected if f'"{key.decode()}" in database {database} ' in issue}
        keys = checker.all_keys(client) - listed
        for case in checker.differing(client, keys).values():
            parts = [part for part in checker.unexplained(case) if not is_documented(case, *part)]
            found += [f"database {database}, {case.command}: {redis} in Redis, {ours} in Quartet" for redis, ours in parts[:1]]
    clients.close()
    return found


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--seed", type=int, default=time.time_ns() // 1000, help="the first seed (default: a fresh one)")
    parser.add_argument("--seeds", type=int, default=1, help="how many consecutive seeds to run (default: 1)")
    options = servers.parse_options(parser)
    redis_options = ("--appendonly", "yes", "--enable-debug-command", "local")
    with servers.start(options.redis, 1, *redis_options) as running:
        for seed in range(options.seed, options.seed + options.seeds):
            differences = run_seed(seed, running)
            results.check(not differences, "\n  ".join([f"seed {seed}:", *differences]))


if __name__ == "__main__":
    run_suite(main)
