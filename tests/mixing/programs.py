"""Runs random programs through a pool of connections to one distant node, and on Redis. Their keys must end equal, with their expiries.

A program has two keys of its own, and sends a few requests at random levels, each after the previous
reply. The node's replicas lag, so its weak writes often find an outdated value. The test allows only
for the limits that docs/reference/guarantees.md lists under "A weak reply is an estimate":

* A weak command that returned an error is not sent to Redis, unless the node had caught up.
* The node catches up before a weak removal of ranks that is no cap, and after an expiry has passed.

No packaged Redis has the JSON module. For documents, a single node at `linearizable` takes its place.
"""

import argparse
import itertools
import queue
import random
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial

from tests.differential import servers
from tests.differential.mixed_commands import BRIEF_MS, STRONG_ONLY_BY_KIND, WEAK, Request, Requests
from tests.differential.mixed_levels import DAY_MS, comparable, without_messages
from tests.differential.offline import GUARD_MS, check_coverage, now_ms, transaction
from tests.differential.weak_commands import KINDS, LONG_MS, Key, Schedule
from tests.lab import DEADLINE_MS, LIMIT_S, Argv, Connection, Results, eventually, expect, run_suite, show, start_cluster, start_redis, words

from . import rig
from .rig import CLIENTS, LAYOUTS, Rig

# These remove the members that the node sees at those ranks.
SEEN_RANKS = ("ZREMRANGEBYRANK KEY 0 0", "ZREMRANGEBYRANK KEY 1 2")
DOCUMENT = (
    *("JSON.GET KEY", 'JSON.SET KEY $ {"n":1,"s":"a","t":[1]}', 'JSON.SET KEY $ {"n":5,"inner":{"n":1}}', "JSON.DEL KEY $"),
    *('JSON.SET KEY $ {"n":0,"s":"","t":[]} NX', "JSON.SET KEY $.t [] NX", "JSON.SET KEY $.n 0 NX"),
    *("JSON.SET KEY $.n NUMBER", "JSON.SET KEY $.t [0]", "JSON.DEL KEY $.n", "JSON.FORGET KEY $.t"),
    *("JSON.NUMINCRBY KEY $.n NUMBER", "JSON.NUMINCRBY KEY $.inner.n 1", "JSON.ARRAPPEND KEY $.t NUMBER", 'JSON.STRAPPEND KEY $.s "b"'),
)
STRONG_DOCUMENT = (
    *('JSON.MERGE KEY $ {"n":7,"s":null}', "JSON.ARRPOP KEY $.t", "JSON.CLEAR KEY $.*", "JSON.SET KEY $.n NUMBER XX"),
    'JSON.MSET KEY $ {"n":2,"t":[]} OTHER $ {"s":"c"}',
)
WEAK_BY_KIND = KINDS | {"scores": (*KINDS["scores"], "ZREMRANGEBYRANK KEY 2 -1", *SEEN_RANKS), "document": DOCUMENT}
STRONG_BY_KIND = STRONG_ONLY_BY_KIND | {"document": STRONG_DOCUMENT}
# The kinds with the most commands come up most often.
KIND_CHOICES = (*WEAK_BY_KIND, "counter", "session", "hash", "scores", "scores", "document", "document")
PAUSES_S = (0, 0, 0, 0.05, 0.05, 0.15)
# What a command returns if the value that it finds does not suit it.
VALUE_ERRORS = (b"WRONGTYPE", b"ERR")


class Pool:
    def __init__(self, stack: ExitStack, connections: Iterator[Connection]) -> None:
        self.idle = queue.SimpleQueue[Connection]()
        for connection in connections:
            self.idle.put(stack.enter_context(connection))

    @contextmanager
    def borrow(self) -> Iterator[Connection]:
        connection = self.idle.get()
        try:
            yield connection
        finally:
            self.idle.put(connection)


@dataclass
class Program:
    keys: list[Key]
    reference: Pool
    history: list[str] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    # The keys whose last writes the node may not show to a weak request.
    lagging: set[Key] = field(default_factory=set)
    failure: str | None = None

    def describe(self) -> str:
        return "\n    ".join([f"{self.keys[0].name}: {self.failure}", *self.history])


class Run:
    def __init__(self, started: Rig, seed: int, pool: Pool, redis: Pool, documents: Pool) -> None:
        self.rig, self.seed = started, seed
        self.pool, self.redis, self.documents = pool, redis, documents
        self.schedule = Schedule(now_ms() - DAY_MS // 2, DAY_MS)

    def execute(self, number: int) -> Program:
        rng = random.Random(f"{self.seed}:{number}")
        kind, requests = rng.choice(KIND_CHOICES), Requests(rng, self.schedule, WEAK_BY_KIND, STRONG_BY_KIND)
        program = Program([Key(f"{kind}:{number}{it}", kind) for it in "ab"], self.documents if kind == "document" else self.redis)
        if rng.random() < 0.7:
            self.send(program, creation(requests, program.keys[0]), starts_session=True)
            self.catch_up(program)
        for _ in range(rng.randint(3, 10)):
            request = requests.next(*(program.keys if rng.random() < 0.9 else reversed(program.keys)))
            if rng.random() < 0.1 or request.level in WEAK and any(map(removes_seen_ranks, request.commands)):
                self.catch_up(program)
            if program.failure:
                break
            self.send(program, request, starts_session=rng.random() < 0.7)
            if request.expires_at_once():
                time.sleep((BRIEF_MS + GUARD_MS) / 1000)
                self.catch_up(program)
            time.sleep(rng.choice(PAUSES_S))
        return program

    def send(self, program: Program, request: Request, starts_session: bool) -> None:
        keys = {key for key in program.keys if request.names(key)}
        is_estimate = request.level in WEAK and bool(keys & program.lagging)
        program.lagging |= keys
        with self.pool.borrow() as connection:
            if starts_session:
                # A session that has just made a strong request waits until its replica has caught up.
                connection.require("RESET")
            found = connection.pipeline([words("CONSISTENCY", request.level, "DEADLINE", DEADLINE_MS), *request.lines()])[-1]
        program.history.append(f"{request.level}: {'; '.join(map(show, request.lines()))} -> {found}")
        program.counts["weak requests" if request.level in WEAK else "strong requests"] += 1
        program.counts["weak requests while the node may lag"] += is_estimate
        replies = found.items if len(request.commands) > 1 else [found]
        if len(replies) != len(request.commands) or any(it.is_error and not it.data.startswith(VALUE_ERRORS) for it in replies):
            program.failure = "the last request failed"
            return
        commands = [command for command, reply in zip(request.commands, replies, strict=True) if not (is_estimate and reply.is_error)]
        program.counts["commands that an estimate rejected"] += len(request.commands) - len(commands)
        if not commands:
            return
        with program.reference.borrow() as reference:
            expected = reference.pipeline(transaction(commands))[-1]
        # A sequential request can be a read, and a weak edit of a missing JSON value returns an error.
        is_exact = request.level == "linearizable" or request.level in WEAK and not is_estimate and program.reference is self.redis
        if is_exact and without_messages(found) != without_messages(expected):
            program.failure = f"the last reply should be {expected}"

    def catch_up(self, program: Program) -> None:
        """Waits until the program's writes are resolved, and the node's stable state has them. Also compares the keys."""
        while program.lagging:
            key, value = program.lagging.pop(), str(len(program.history))
            marker = f"{{{key.name}}}mark"
            with self.pool.borrow() as connection:
                connection.require("CONSISTENCY", "linearizable", "DEADLINE", DEADLINE_MS)
                self.compare(program, key, connection, "at this point")
                connection.require("SET", marker, value)
                is_shown = eventually(partial(shows, connection, marker, value), LIMIT_S, PAUSES_S[-1])
            expect(is_shown, f"the stable state lacks {marker}")
        program.history.append("the node catches up")

    def state(self, connection: Connection, key: Key) -> str:
        values = dict.fromkeys((WEAK_BY_KIND[key.kind][0], "HGETALL KEY", "SMEMBERS KEY", "HPEXPIRETIME KEY FIELDS 6 a b c d e f"))
        reads = [words(*template.replace("KEY", key.name).split()) for template in ("TYPE KEY", *values, "PEXPIRETIME KEY")]
        *replies, expiry = (comparable(*it) for it in zip(reads, connection.pipeline(reads), strict=True))
        after_ms = int(expiry.data) - self.schedule.start_ms
        # The two servers ran a relative expiry at different times.
        deadline = f"long {round(after_ms / LONG_MS)}" if after_ms > LONG_MS // 2 else expiry.data.decode()
        return " ".join([*(str(it) for it in replies if not it.is_error), f"expires {deadline}"])

    def compare(self, program: Program, key: Key, reader: Connection, where: str) -> None:
        with program.reference.borrow() as reference:
            expected = self.state(reference, key)
        if (found := self.state(reader, key)) != expected and not program.failure:
            program.failure = f"{key.name} is {found} {where}, and should be {expected}"


def creation(requests: Requests, key: Key) -> Request:
    """Gives the key a value, and usually an expiry."""
    _read, *writes = requests.weak[key.kind]
    templates = [writes[0], *requests.rng.choices(writes, k=2), requests.rng.choice(("PERSIST KEY", *["PEXPIREAT KEY LATE"] * 2))]
    return Request("linearizable", [words(*(requests.arguments.argument(word, key, 0) for word in it.split())) for it in templates])


def shows(connection: Connection, key: str, value: str) -> bool:
    return connection.require("WITH", key, "causal", "AFTER", "new", "DO", "GET", key).data == value.encode()


def removes_seen_ranks(command: Argv) -> bool:
    return any(command[:1] + command[2:] == words(*template.replace("KEY", "").split()) for template in SEEN_RANKS)


def check_document_coverage(quartet: Connection) -> None:
    writes = [name.decode().upper() for name, _arity, flags, *_ in quartet.run("COMMAND") if "write" in flags]
    weak = {name.removesuffix("@CAUSAL") for name in writes if name.startswith("JSON.") and name.endswith("@CAUSAL")}
    missing = weak - {template.split()[0] for template in DOCUMENT}
    expect(not missing, f"no program sends {', '.join(sorted(missing))}")


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--programs", type=int, default=5000, help="default: %(default)s")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="selects the programs (default: random)")
    parser.add_argument("--layout", choices=LAYOUTS, default="three-far", help="default: %(default)s")
    options = servers.parse_options(parser)
    if options.programs < 1:
        parser.error("--programs must be at least 1")
    with ExitStack() as stack:
        redis = stack.enter_context(start_redis(options.redis, *servers.FAST_REDIS))
        single = stack.enter_context(start_cluster(["--shards=1 --cores=1"])).victim
        started = stack.enter_context(rig.start(results, options.layout, LAYOUTS[options.layout], keys=1))
        cluster = started.cluster
        readers = {
            "at the leader": stack.enter_context(cluster.nodes[0].session()),
            "at the distant node": stack.enter_context(cluster.victim.session("eventual")),
        }
        check_coverage(readers["at the leader"])
        check_document_coverage(readers["at the leader"])
        started.set("STABLE-READS", "on")
        started.catch_up()
        run = Run(
            started,
            options.seed,
            pool=Pool(stack, (cluster.victim.session() for _ in range(CLIENTS))),
            redis=Pool(stack, (Connection(redis) for _ in range(4))),
            documents=Pool(stack, (single.session() for _ in range(4))),
        )
        programs = started.each(run.execute, range(options.programs))
        # Without the delay, the many reads below are fast in every layout.
        cluster.heal()
        cluster.converge()
        for program in programs:
            for key, (where, reader) in itertools.product(program.keys, readers.items()):
                run.compare(program, key, reader, where)
            results.check(not program.failure, f"seed {options.seed}, {program.describe()}")
        counts = sum((program.counts for program in programs), Counter[str]())
        print(*(f"{count} {what}" for what, count in counts.most_common()), sep="\n")


if __name__ == "__main__":
    run_suite(main)
