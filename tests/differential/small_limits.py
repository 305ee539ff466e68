"""Scales down the limits that Redis lacks, and checks that each request is as in Redis or has no effect.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.small_limits --seed 1

Each case of `limit_cases.py` runs among random commands: alone, in a transaction, in a script and over
HTTP. Further random requests then use the large values that it has left. A request that Quartet rejects
is not sent to Redis, and the data of both must be equal after every request.

It needs a build with the feature `planted`, in which the error of a limit has a coverage mark.
"""

import argparse
import json
import os
import re
import time
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from random import Random

from tests.lab import Address, Connection, Reply, Results, run_suite, wait_for, words

from . import batches, known, over_http, servers
from .checker import Checker, Statistics
from .clients import Client, Clients
from .command import Command, command
from .episode import Episode
from .generator import Generator
from .limit_cases import ANYWHERE, CASES, Case
from .normalize import normalize
from .templates import FAMILIES

LIMITS_SOURCE = Path(__file__).parents[2] / "crates/proto/src/scaling.rs"
LIMITS = {name: int(value) for name, value in re.findall(r"^    (\w+) = ([\d_]+):", LIMITS_SOURCE.read_text(), re.MULTILINE)}
MARK = re.compile(rb"\[limit (\w+)\]")
# A random command may end the request first, or shrink the value.
ATTEMPTS = 6
# Few shards make a debug build faster. The keys of a case with `needs_shards` must not share one.
SHARDS = 5


def mark_of(reply: Reply) -> str | None:
    found = MARK.search(reply.data) if reply.is_error else None
    return found[1].decode() if found else None


class PiecewiseChecker(Checker):
    """Compares a value that is too large for one reply element by element."""

    def differing(self, client: Client, keys: Iterable[bytes]) -> dict[bytes, known.Case]:
        found = {}
        # Any argument of a mutated command counts as a key, even one that is too long to exist.
        possible = [key for key in keys if len(key) <= LIMITS["Key"]]
        for key, case in super().differing(client, possible).items():
            difference = self.first_difference(client, key) if mark_of(case.quartet) else case
            if difference:
                found[key] = difference
        return found

    def first_difference(self, client: Client, key: bytes) -> known.Case | None:
        reads = [command(name, key, *rest, keys=(key,)) for name, *rest in (("PEXPIRETIME",), *pieces(client, key))]
        replies = (connection.pipeline([each.argv for each in reads]) for connection in client.both)
        for read, redis, quartet in zip(reads, *replies, strict=True):
            case = known.Case(read, client.context, normalize(read, redis), normalize(read, quartet), self.history)
            if not self.agree(case):
                return case
        return None


def pieces(client: Client, key: bytes) -> list[tuple[str | bytes | int, ...]]:
    """Reads with small replies, without their key, that cover the value in Redis."""
    redis = client.redis
    match redis.require("TYPE", key).data:
        case b"list":
            return [("LLEN",), *(("LINDEX", at) for at in range(redis.do("LLEN", key)))]
        case b"set":
            return [("SCARD",), *(("SISMEMBER", name) for name in redis.require("SMEMBERS", key).leaves())]
        case b"zset":
            return [("ZCARD",), *(("ZSCORE", name) for name in redis.require("ZRANGE", key, 0, -1).leaves())]
        case b"hash":
            fields = redis.require("HKEYS", key).leaves()
            return [("HLEN",), *(("HGET", name) for name in fields), ("HPEXPIRETIME", "FIELDS", len(fields), *fields)]
        case b"stream":
            ids = [entry.items[0].data for entry in redis.require("XRANGE", key, "-", "+").items]
            groups = [group.items[1].data for group in redis.require("XINFO", "GROUPS", key).items]
            return [("XLEN",), *(("XRANGE", at, at) for at in ids), *(("XPENDING", name) for name in groups)]
        case _:
            return [("STRLEN",), ("DIGEST",)]


class LimitedEpisode(Episode):
    """Counts the marks of the requests that were rejected whole."""

    # A discarded transaction is repeated in Redis, which has no JSON commands.
    exec_share = 1.0

    def __init__(self, random: Random, clients: Clients, checker: Checker, marks: Counter[str]) -> None:
        super().__init__(random, Generator(random, ["strings"]), clients, checker)
        self.marks = marks

    def is_rejected(self, result: Reply, queued: Iterable[Reply] = ()) -> bool:
        # After a limit at queueing, EXEC must fail.
        has_run = result.kind == "*"
        marks = set() if has_run else {mark for mark in map(mark_of, (result, *queued)) if mark}
        self.marks.update(marks)
        return bool(marks) or super().is_rejected(result)

    def parse(self, lines: str) -> list[Command]:
        commands = []
        for line in filter(None, lines.split("; ")):
            argv: list[bytes] = []
            keys = []
            for word in line.split():
                if word.startswith("@"):
                    keys.append(self.generator.arguments.prefix() + word[1:].encode())
                    argv.append(keys[-1])
                elif word.startswith("#"):
                    argv += words(*(f"m{number}" for number in range(int(word[1:]))))
                elif word == "$dump":
                    argv.append(self.clients.control().redis.require("DUMP", self.generator.arguments.prefix() + b"list0").data)
                else:
                    argv.append(re.sub(r"<(\d+)>", lambda size: "x" * int(size[1]), word).replace("~", " ").encode())
            commands.append(Command(tuple(argv), tuple(keys)))
        return commands

    def send(self, mode: str, commands: list[Command]) -> None:
        """Sends the commands, and compares replies and data."""
        if mode.startswith("http"):
            commands = list(filter(over_http.is_text, commands))
        match mode:
            case "multi":
                batches.transaction(self, self.client(), commands, ())
            case "script":
                batches.interpret(self, commands)
            case "http-multi" if commands:
                over_http.run_transaction(self, over_http.client_for(self, "multi"), commands)
            case _:
                for each in commands:
                    self.send_one(over_http.client_for(self, "plain") if mode == "http" else self.client(), each)
        self.check_keys(*commands)

    def send_one(self, client: Client, each: Command) -> None:
        reply = over_http.reply(over_http.post(self, client, "", [each])) if client.context.http else client.quartet.call(*each.argv)
        if self.is_rejected(reply):
            self.checker.record(each, client.context)
        else:
            self.replay(client, [each], [reply])
        self.resynchronize()

    def send_weakly(self, case: Case) -> None:
        """The setup has the same session, so that the transaction sees it."""
        client = self.new_client()
        commands = self.parse(case.commands)
        self.run(client, *self.parse(case.setup))
        client.quartet.require("CONSISTENCY", "causal")
        batches.transaction(self, client, commands, ())
        self.resynchronize()
        self.checker.check_keys(self.clients.control(client.context.node), commands[0].keys)

    def send_with_document(self, case: Case, mode: str) -> None:
        quartet = self.clients.control().quartet
        (setup,) = self.parse(case.setup)
        quartet.require(*setup.argv)
        commands = self.parse(case.commands)
        self.send(mode, self.parse("INCR @counter") + commands)
        edits = quartet.require("JSON.GET", *setup.keys, "$.n")
        if edits.data != b"[0]":
            self.checker.fail(commands[0], self.client(mode).context, "[0]", edits, "a rejected edit was applied: ")
        quartet.require("DEL", *setup.keys)

    def check_keys(self, *commands: Command) -> None:
        """Redis has no documents."""
        super().check_keys(*(each for each in commands if not each.name.startswith("JSON.")))

    def reach(self, case: Case, mode: str) -> bool:
        """Returns whether the case has ended with the mark of its limit."""
        before = self.marks[case.limit]
        if mode == "weak":
            self.send_weakly(case)
        elif case.setup.startswith("JSON."):
            self.send_with_document(case, mode)
        else:
            self.run(self.client(), *self.parse(case.setup))
            first, last = (self.generator.commands(2), self.generator.commands(2)) if case.family else ([], [])
            self.send(mode, [*self.parse("INCR @counter"), *first, *self.parse(case.commands), *last])
        return self.marks[case.limit] > before


def run_case(results: Results, episode: LimitedEpisode, case: Case, options: argparse.Namespace) -> None:
    random = episode.random
    episode.generator = Generator(random, [case.family or "strings"])
    arguments = episode.generator.arguments
    others = [mode for mode in case.modes if mode != "multi"]
    for mode in case.modes if options.thorough else [*{"multi"}.intersection(case.modes), *random.sample(others, min(1, len(others)))]:
        # A transaction takes different paths in one shard and in several.
        for is_tagged in (True, False) if mode == "multi" else (random.random() < 0.5,):
            arguments.tagged = is_tagged and not case.needs_shards
            is_reached = any(episode.reach(case, mode) for _ in range(ATTEMPTS))
            results.check(is_reached, f"no {mode} request was rejected by the limit {case.limit}: {case.commands[:80]}")
    for _ in range(options.random_requests if case.family else 0):
        arguments.tagged = random.random() < 0.5
        episode.send(random.choice(ANYWHERE), episode.generator.commands(8))
    if not case.family:
        episode.run(episode.client(), command("FLUSHALL"))


def run_seed(results: Results, seed: int, running: servers.Servers, options: argparse.Namespace, marks: Counter[str]) -> None:
    clients = Clients(running, standalone=seed % 2 == 1)
    checker = PiecewiseChecker(options.statistics, options.trace)
    episode = LimitedEpisode(Random(seed), clients, checker, marks)
    try:
        episode.run(clients.control(), command("FLUSHALL"))
        for case in CASES:
            run_case(results, episode, case, options)
        for _ in range(options.random_requests * 10):
            episode.generator = Generator(episode.random, list(FAMILIES))
            episode.generator.arguments.tagged = episode.random.random() < 0.5
            episode.send(episode.random.choice(ANYWHERE), episode.generator.commands(8))
    finally:
        clients.close()
    for failure in {failure.signature: failure for failure in checker.failures}.values():
        print(f"FAILED seed {seed}: {failure.what:.300}\n  {failure.context}\n  Redis:   {failure.redis:.300}\n  Quartet: {failure.quartet:.300}")
    results.check(not checker.failures, f"seed {seed}: {len(checker.failures)} differences (similar ones are shown once)")


def wait_for_protocol(running: servers.Servers) -> None:
    """A new cluster can be ready before it has switched to its newest protocol."""

    def has_switched(address: Address) -> bool:
        with Connection(address) as connection:
            status = json.loads(connection.require("QUARTET", "STATUS").data)
        return bool(status["protocol"] == status["supported_protocol"])

    wait_for("the newest protocol", lambda: all(map(has_switched, running.nodes)), 60)


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--seed", type=int, default=time.time_ns() // 1000, help="the first seed (default: a fresh one)")
    parser.add_argument("--seeds", type=int, default=1, help="the number of consecutive seeds (default: 1)")
    parser.add_argument("--thorough", action="store_true", help="send each case in every way, and more random requests")
    parser.add_argument("--nodes", type=int, default=3, help="the size of the cluster (default: 3)")
    parser.add_argument("--trace", action="store_true", help="print every command")
    options = servers.parse_options(parser)
    options.statistics = Statistics()
    options.random_requests = 20 if options.thorough else 1
    os.environ["TEST_SMALL_LIMITS"] = "1"
    marks: Counter[str] = Counter()
    with servers.start(options.redis, options.nodes, shards=SHARDS) as running:
        wait_for_protocol(running)
        started = time.monotonic()
        for seed in range(options.seed, options.seed + options.seeds):
            run_seed(results, seed, running, options, marks)
        elapsed_s = time.monotonic() - started
    unreached = [limit for limit in LIMITS if not marks[limit]]
    results.check(not unreached, f"limits that were not reached: {', '.join(unreached)}; add cases to limit_cases.py")
    compared = options.statistics.commands.total()
    print(f"from seed {options.seed}: {marks.total()} rejections by {len(marks)} limits, and {compared} commands, in {elapsed_s:.0f} s")


if __name__ == "__main__":
    run_suite(main)
