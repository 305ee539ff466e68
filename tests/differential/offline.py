"""Sends the same random weak commands to Redis and to one node, which is cut off, restarted and reconnected.

Every reply must be equal, and so must the keys at all nodes afterwards. Keys expire only at the
boundaries of short windows. If a request comes too close to a boundary, the two servers may have run
it on different sides, so the test deletes its key instead of comparing. A slow machine therefore
tests less, but does not fail.
"""

import argparse
import itertools
import random
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from contextlib import ExitStack

from tests.lab import DEADLINE_MS, Argv, Cluster, Connection, Node, Reply, Results, run_suite, show, start_cluster, start_redis, words

from . import servers, weak_commands
from .command_list import MODULE_PREFIX
from .normalize import sort_items, sort_pairs
from .weak_commands import KINDS, LONG_MS, Generator, Key, Schedule

GUARD_MS = 40
KEYS_PER_KIND = 4
# These errors are differences however long they took.
UNAVAILABLE = (b"BEHIND", b"LEVEL", b"NOQUORUM", b"UNKNOWN")
PIPELINES_PER_WINDOW, PIPELINE_DEPTH = 15, 8


class Difference(Exception):
    """Quartet and Redis disagree."""


def now_ms() -> int:
    return time.time_ns() // 1_000_000


class Run:
    """One seed. Odd seeds use database 1, and every other pair of seeds uses RESP3."""

    def __init__(self, stack: ExitStack, cluster: Cluster, redis: Connection, seed: int, window_ms: int) -> None:
        self.stack, self.cluster, self.redis, self.seed = stack, cluster, redis, seed
        self.rng = random.Random(seed)
        self.schedule = Schedule(now_ms() - window_ms // 2, window_ms)
        self.generator = Generator(self.rng, self.schedule)
        self.keys = [Key(f"{kind}:{seed}:{number}", kind) for kind in KINDS for number in range(KEYS_PER_KIND)]
        self.history: dict[Key, list[str]] = defaultdict(list)
        self.counts: Counter[str] = Counter()
        self.numbers = itertools.count(1)
        self.phase = "start"
        self.prepare(redis)
        self.origin = self.connect(cluster.victim, "linearizable")

    def prepare(self, connection: Connection) -> Connection:
        connection.require("HELLO", 2 + self.seed // 2 % 2)
        connection.require("SELECT", self.seed % 2)
        return connection

    def connect(self, node: Node, level: str) -> Connection:
        return self.prepare(self.stack.enter_context(node.session(level)))

    def window(self) -> int | None:
        """`None` near a boundary."""
        window, offset_ms = divmod(now_ms() - self.schedule.start_ms, self.schedule.window_ms)
        return window if GUARD_MS <= offset_ms < self.schedule.window_ms - GUARD_MS else None

    def wait_for_window(self, at_least: int = 0) -> int:
        while (window := self.window()) is None or window < at_least:
            time.sleep(0.005)
        return window

    def normalize(self, command: Argv, reply: Reply) -> Reply:
        if command[0] == b"PEXPIRETIME" and reply.kind == ":" and int(reply.data) > self.schedule.start_ms + LONG_MS // 2:
            return Reply(":", b"long %d" % round((int(reply.data) - self.schedule.start_ms) / LONG_MS))
        return sort_pairs(reply) if command[0] == b"HGETALL" else sort_items(reply) if command[0] == b"SMEMBERS" else reply

    def compare(self, key: Key, commands: Sequence[Argv], expected: Sequence[Reply], found: Sequence[Reply]) -> None:
        pair = [[self.normalize(*it) for it in zip(commands, replies, strict=False)] for replies in (expected, found)]
        if pair[0] != pair[1]:
            lines = [f"{self.phase}: {'; '.join(map(show, commands))}"]
            lines += [f"{name} {', '.join(map(str, it))}" for name, it in zip(("Redis:  ", "Quartet:"), pair, strict=True)]
            lines += [f"window 0 begins at {self.schedule.start_ms}; the last requests for this key:", *self.history[key][-40:]]
            raise Difference("\n  ".join(lines))

    def attempts(self, key: Key, commands: list[Argv], is_weak: bool) -> list[list[Argv]]:
        """How the commands are sent to Quartet. The last reply of each attempt counts."""
        form = self.rng.choice(("connection", "connection", "causal", "request ID"))
        if not is_weak or form == "connection":
            return [transaction(commands)]
        counted = [word for command in commands for word in (b"%d" % len(command), *command)]
        inner = commands[0] if len(commands) == 1 else words("MULTI", *counted)
        if form == "causal" or len(commands) == 1 and is_read(commands[0], key):
            # The session of an isolated node could get ahead of its other shards.
            return [[words("WITH", key.name, "causal", "AFTER", "new", "DO", *inner)]]
        request_id = f"seed-{self.seed}:{next(self.numbers)}"
        return [[words("WITH", key.name, "eventual", "ID", request_id, "DO", *inner)]] * self.rng.randint(1, 2)

    def send_pipeline(self, is_weak: bool) -> None:
        window = self.wait_for_window()
        requests = [(key, self.generator.commands(key, window)) for key in self.rng.sample(self.keys, PIPELINE_DEPTH)]
        attempts = [self.attempts(key, commands, is_weak) for key, commands in requests]
        self.origin.send(line for own in attempts for attempt in own for line in attempt)
        found = [[[self.origin.read() for _ in attempt][-1] for attempt in own] for own in attempts]
        expected = [self.redis.pipeline(transaction(commands))[-1] for _, commands in requests]
        is_in_time = self.window() == window
        for (key, commands), own, replies, reply in zip(requests, attempts, found, expected, strict=True):
            sent = "; ".join(show(line) for attempt in own for line in attempt)
            self.history[key].append(f"{self.phase}, window {window}: {sent} -> {', '.join(map(str, replies))}")
            if not is_in_time and not any(it.is_error and it.data.startswith(UNAVAILABLE) for it in replies):
                self.history[key].append("too close to a boundary: DEL")
                continue
            for other in replies:
                self.compare(key, commands, *(it.items if len(commands) > 1 and it.items else [it] for it in (reply, other)))
        self.counts["requests compared" if is_in_time else "too close to a boundary"] += len(requests)
        for connection in () if is_in_time else (self.origin, self.redis):
            connection.require("DEL", *(key.name for key, _ in requests))

    def write(self, phase: str, windows: int, level: str = "eventual") -> None:
        self.phase, window = phase, -1
        self.origin.require("CONSISTENCY", level, "DEADLINE", DEADLINE_MS)
        for _ in range(windows):
            window = self.wait_for_window(window + 1)
            for _ in range(PIPELINES_PER_WINDOW):
                self.send_pipeline(is_weak=level == "eventual")

    def compare_keys(self, phase: str, quartet: Connection) -> None:
        self.phase = phase
        for key in self.keys:
            for _ in range(1000):
                window = self.wait_for_window()
                expected, found = self.redis.pipeline(key.reads()), quartet.pipeline(key.reads())
                if self.window() == window:
                    break
            else:
                raise AssertionError("reads keep taking longer than a window; raise --window")
            self.compare(key, key.reads(), expected, found)
            self.counts["values compared"] += expected[0].data != b"none"

    def run(self, windows: int) -> None:
        cluster = self.cluster
        self.write("strong", 1, "linearizable")
        cluster.converge()
        self.write("connected", 2)
        cluster.isolate()
        self.write("cut off", windows)
        cluster.restart_victim()
        self.origin = self.connect(cluster.victim, "eventual")
        self.write("restarted", windows)
        self.compare_keys("before the return", self.origin)
        if not cluster.victim.status()["undecided"]:
            raise AssertionError("the node was not cut off: it has no unresolved writes")
        cluster.heal()
        self.write("reconnecting", windows)
        cluster.converge()
        self.compare_keys("at the leaders", self.connect(cluster.majority[0], "linearizable"))
        for node in cluster.nodes:
            self.compare_keys("at each replica", self.connect(node, "eventual"))


def transaction(commands: list[Argv]) -> list[Argv]:
    return commands if len(commands) == 1 else [words("MULTI"), *commands, words("EXEC")]


def is_read(command: Argv, key: Key) -> bool:
    return command in key.reads() or command[0] == b"HGETEX" or command == words("GETEX", key.name)


def check_coverage(quartet: Connection) -> None:
    rows = [row.items for row in quartet.require("COMMAND").items]
    weak = {row[0].data.decode().upper() for row in rows if row[0].data.endswith(b"@causal") and b"write" in row[2].leaves()}
    if missing := {name.removesuffix("@CAUSAL") for name in weak if not name.startswith(MODULE_PREFIX)} - weak_commands.names():
        raise Difference(f"weak_commands.py does not generate {', '.join(sorted(missing))}")


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="the first seed (default: random)")
    parser.add_argument("--seeds", type=int, default=1, help="how many seeds (default: %(default)s)")
    parser.add_argument("--windows", type=int, default=5, help="in each phase of the fault (default: %(default)s)")
    parser.add_argument("--window", type=int, default=500, metavar="MS", help="raise it on a busy machine (default: %(default)s)")
    parser.add_argument("--cores", type=int, default=1, help="workers of each node (default: %(default)s)")
    options = servers.parse_options(parser)
    if min(options.seeds, options.windows, options.cores) < 1 or options.window < 5 * GUARD_MS:
        parser.error(f"--seeds, --windows and --cores must be at least 1, and --window at least {5 * GUARD_MS}")
    with start_redis(options.redis, *servers.FAST_REDIS) as address, Connection(address) as redis:
        for seed in range(options.seed, options.seed + options.seeds):
            with results.case(f"seed {seed}"), ExitStack() as stack:
                cluster = stack.enter_context(start_cluster([f"--shards=4 --cores={options.cores}"] * 3))
                run = Run(stack, cluster, redis, seed, options.window)
                check_coverage(run.origin)
                run.run(options.windows)
                print(", ".join(f"{count} {what}" for what, count in run.counts.items()))


if __name__ == "__main__":
    run_suite(main)
