"""Sends random writes to Redis, and at random levels through a pool of connections to one node.

Each write waits for the previous reply. Strong replies must be equal, and so must all keys after each
round. `Lag` tracks the limits of the contract that the test leaves out. They apply only to a weak
write whose key a strong write has changed in the same round, because its replica may not show that yet.
With stable reads, a causal write may not see the weak writes of other sessions yet either.
"""

import argparse
import random
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import NamedTuple

from tests.lab import DEADLINE_MS, Argv, Cluster, Connection, Reply, Results, run_suite, show, start_cluster, start_redis, wait_for, words

from . import servers
from .mixed_commands import BRIEF_MS, STRONG, WEAK, Request, Requests
from .normalize import sort_items, sort_pairs
from .offline import GUARD_MS, UNAVAILABLE, Difference, check_coverage, now_ms
from .weak_commands import KINDS, LONG_MS, Key, Schedule

POOL_SIZE, PAIRS_PER_KIND = 8, 4
DAY_MS = 86_400_000
# One key in each of the four shards.
SHARD_TAGS = "bcda"
REPLACEMENTS = words("SET", "SETEX", "PSETEX", "MSET", "DEL", "UNLINK", "DELEX")


class State(NamedTuple):
    type: str
    value: str
    expiry: str | None


@dataclass
class Lag:
    """The changes of a key in this round that a weak write may not see yet."""

    state: bool = False
    passed_expiry: bool = False

    def note(self, request: Request, before: State, after: State) -> None:
        self.state |= before != after
        self.passed_expiry |= request.expires_at_once()

    def uses_old_lifetime(self, request: Request, state: State) -> bool:
        return self.passed_expiry and state.type == "none" and request.commands[0][0] not in REPLACEMENTS


class Run:
    """One seed. Odd seeds have stable reads."""

    def __init__(self, stack: ExitStack, cluster: Cluster, redis: Connection, seed: int) -> None:
        self.cluster, self.redis, self.rng = cluster, redis, random.Random(seed)
        self.start_ms = now_ms() - DAY_MS // 2
        self.requests = Requests(self.rng, Schedule(self.start_ms, DAY_MS))
        self.pairs = [[Key(f"{kind}:{seed}:{number}{it}", kind) for it in "ab"] for kind in KINDS for number in range(PAIRS_PER_KIND)]
        self.keys = [key for pair in self.pairs for key in pair]
        self.pool = [stack.enter_context(cluster.victim.session()) for _ in range(POOL_SIZE)]
        self.readers = [stack.enter_context(node.session()) for node in cluster.nodes]
        self.has_stable_reads = seed % 2 == 1
        self.lags: dict[tuple[Key, str], Lag] = defaultdict(Lag)
        self.history: dict[Key, list[str]] = defaultdict(list)
        self.counts: Counter[str] = Counter()
        self.readers[0].require("QUARTET", "SETTINGS", "STABLE-READS", "on" if self.has_stable_reads else "off")

    def states(self, connection: Connection, keys: Sequence[Key]) -> list[State]:
        connection.send(read for key in keys for read in key.reads())
        return [self.state([comparable(read, connection.read()) for read in key.reads()]) for key in keys]

    def state(self, replies: list[Reply]) -> State:
        kind, *values, expiry = replies
        after_ms = int(expiry.data) - self.start_ms
        text = f"long {round(after_ms / LONG_MS)}" if after_ms > LONG_MS // 2 else expiry.data.decode()
        return State(kind.data.decode(), " ".join(str(it) for it in values if not it.is_error), text if after_ms > 0 else None)

    def difference(self, keys: Sequence[Key], expected: object, found: object) -> Difference:
        lines = [f"Redis:   {expected}", f"Quartet: {found}", *(line for key in keys for line in self.history[key])]
        return Difference("\n  ".join([" and ".join(key.name for key in keys), *lines]))

    def send(self, connection: Connection, request: Request, keys: Sequence[Key]) -> None:
        before = self.states(self.redis, keys)
        for key, state in zip(keys, before, strict=True):
            if request.level in WEAK and self.lags[key, request.level].uses_old_lifetime(request, state):
                self.counts["made strong because the replica may lack an expiry that has passed"] += 1
                request = replace(request, level="linearizable")
            if request.level in WEAK and self.lags[key, request.level].state and request.continues_after_past_expiry():
                self.counts["made strong because the replica may lack the key that a past expiry deletes"] += 1
                request = replace(request, level="linearizable")
        lags = [self.lags[key, request.level] for key in keys if request.level in WEAK]
        is_estimate = any(lag.state for lag in lags)
        expected = self.redis.pipeline(request.lines())[-1]
        found = connection.pipeline([words("CONSISTENCY", request.level, "DEADLINE", DEADLINE_MS), *request.lines()])[-1]
        if request.expires_at_once():
            time.sleep((BRIEF_MS + GUARD_MS) / 1000)
        self.counts["strong writes" if request.level in STRONG else "weak writes"] += 1
        for key, old, new in zip(keys, before, self.states(self.redis, keys), strict=True):
            for level in WEAK:
                if request.level in STRONG or level == "causal" and self.has_stable_reads:
                    self.lags[key, level].note(request, old, new)
            self.history[key].append(f"{request.level}: {'; '.join(map(show, request.lines()))} -> {found}")
        if found.is_error and found.data.startswith(UNAVAILABLE) or not is_estimate and without_messages(expected) != without_messages(found):
            raise self.difference(keys, expected, found)
        if errors(expected) != errors(found) and not expected.is_error:
            self.counts["keys deleted because type errors use the replica's value"] += 1
            # The key may exist on one side only, so a lone DEL could have different replies.
            self.send(connection, Request("linearizable", [words("SET", keys[0].name, 0), words("DEL", keys[0].name)]), keys)

    def write_round(self) -> None:
        for pair in self.rng.sample(self.pairs, len(self.pairs)):
            key, other = self.rng.sample(pair, 2)
            for _ in range(self.rng.randint(2, 6)):
                connection, request = self.rng.choice(self.pool), self.requests.next(key, other)
                if self.rng.random() < 0.2:
                    # Otherwise all sessions would soon be causal.
                    connection.require("RESET")
                self.send(connection, request, [it for it in pair if request.names(it)])

    def compare_keys(self, quartet: Connection) -> None:
        for pair in self.pairs:
            # A command such as RENAME carries a difference from one key to the other.
            expected, found = self.states(self.redis, pair), self.states(quartet, pair)
            if expected != found:
                raise self.difference(pair, expected, found)
            for key, state in zip(pair, expected, strict=True):
                self.history[key] = [f"the round began with {state}"]

    def catch_up(self) -> None:
        """Waits until weak requests see all writes, at every replica and in every cut."""

        def times(reader: Connection, level: str) -> list[int]:
            replies = reader.pipeline([words("WITH", tag, level, "AFTER", "new", "META", "LINE", "DO", "EXISTS", tag) for tag in SHARD_TAGS])
            return [int(reply.items[1].data.split()[4]) for reply in replies]

        self.cluster.converge()
        goals = times(self.readers[0], "eventual")
        wait_for(
            "the cuts", lambda: all(at >= goal for reader in self.readers for at, goal in zip(times(reader, "causal"), goals, strict=True))
        )
        self.lags.clear()

    def run(self, rounds: int) -> None:
        for number in range(rounds):
            self.write_round()
            if number % 10 == 5:
                self.send(self.pool[0], Request("linearizable", [words("FLUSHDB")]), self.keys)
                self.write_round()
            self.catch_up()
            self.compare_keys(self.readers[0])
        for reader in self.readers:
            reader.require("CONSISTENCY", "eventual", "DEADLINE", DEADLINE_MS)
            self.compare_keys(reader)


def comparable(read: Argv, reply: Reply) -> Reply:
    return sort_pairs(reply) if read[0] == b"HGETALL" else sort_items(reply) if read[0] == b"SMEMBERS" else reply


def without_messages(reply: Reply) -> Reply:
    """`run.py` compares the texts of errors."""
    return Reply("-") if reply.is_error else reply._replace(items=tuple(map(without_messages, reply.items)))


def errors(reply: Reply) -> list[int]:
    return [at for at, it in enumerate((reply, *reply.items)) if it.is_error]


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="the first seed (default: random)")
    parser.add_argument("--seeds", type=int, default=1, help="how many seeds (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=20, help="of about 180 writes each (default: %(default)s)")
    parser.add_argument("--nodes", type=int, default=3, choices=(3, 5), help="of five, each lacks some shards (default: %(default)s)")
    parser.add_argument("--round-trip", type=int, default=0, metavar="MS", help="from the node to the others (default: no delay)")
    options = servers.parse_options(parser)
    if min(options.seeds, options.rounds) < 1:
        parser.error("--seeds and --rounds must be at least 1")
    with start_redis(options.redis, *servers.FAST_REDIS) as address, Connection(address) as redis:
        for seed in range(options.seed, options.seed + options.seeds):
            with results.case(f"seed {seed}"), ExitStack() as stack:
                cluster = stack.enter_context(start_cluster(["--shards=4 --cores=2"] * options.nodes))
                if options.round_trip:
                    cluster.delay(options.round_trip)
                run = Run(stack, cluster, redis, seed)
                check_coverage(run.readers[0])
                run.run(options.rounds)
                print(*(f"{count} {what}" for what, count in run.counts.most_common()), sep="\n")


if __name__ == "__main__":
    run_suite(main)
