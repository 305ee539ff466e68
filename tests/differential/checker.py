"""Compares replies and stored data, sets known differences aside, and keeps the two servers in step.

After a difference that may have changed data, the command's keys are suspect. Later replies of the
same batch that depend on them cannot be checked. `resynchronize` then deletes, on both servers, those
suspect keys that really differ.
"""

import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from tests.lab import Reply, quote

from . import known
from .clients import Client
from .command import Command, Context, command
from .normalize import differences, normalize
from .reference import CLOCK_SLACK_MS

# For each type, the commands that read all of a value.
READERS: dict[bytes, list[tuple[str | None, ...]]] = {
    b"string": [("GET", None)],
    b"list": [("LRANGE", None, "0", "-1")],
    b"set": [("SMEMBERS", None)],
    b"zset": [("ZRANGE", None, "0", "-1", "WITHSCORES")],
    b"hash": [("HGETALL", None)],
    b"stream": [("XINFO", "STREAM", None, "FULL", "COUNT", "0")],
}


@dataclass
class Statistics:
    """Totals over all seeds."""

    commands: Counter[str] = field(default_factory=Counter)
    modes: Counter[str] = field(default_factory=Counter)
    known: Counter[str] = field(default_factory=Counter)
    errors: int = 0
    unchecked: int = 0
    not_applied: int = 0


@dataclass(frozen=True)
class Failure:
    what: str
    context: Context | None
    redis: str
    quartet: str
    # The first part that differs, unless that is the whole reply.
    part: str
    # Failures with the same signature probably have the same cause.
    signature: str
    history: list[str]


class Checker:
    def __init__(self, statistics: Statistics, trace: bool) -> None:
        self.statistics = statistics
        self.trace = trace
        self.started_ms = int(time.time() * 1000)
        self.failures: list[Failure] = []
        self.history: list[tuple[Command, Context]] = []
        self.suspect: set[bytes] = set()
        self.all_suspect = False
        # Set when a server keeps a client that it should not. The seed then ends, as every later wait would time out.
        self.stuck = False
        # Known differences that show only in the stored data, by key.
        self.hidden: dict[bytes, tuple[str, known.PartPredicate]] = {}
        # For streams that an approximate XTRIM left with different lengths: the exact command.
        self.exact_trims: dict[bytes, Command] = {}

    def record(self, command: Command, context: Context) -> None:
        self.history.append((command, context))
        self.statistics.commands[command.name] += 1
        self.statistics.modes[context.mode] += 1
        if self.trace:
            print(f"[{context}] {command}")

    def check(self, command: Command, context: Context, redis: Reply, quartet: Reply) -> None:
        """Records a generated command and compares its replies."""
        self.record(command, context)
        self.statistics.errors += redis.is_error
        self.compare(command, context, redis, quartet)

    def compare(self, command: Command, context: Context, redis: Reply, quartet: Reply) -> None:
        case = known.Case(command, context, normalize(command, redis), normalize(command, quartet), self.history)
        if self.is_suspect(command):
            self.statistics.unchecked += not self.agree(case)
            self.distrust(command)
        elif self.agree(case):
            if hidden := known.hidden_in(case):
                self.distrust(command)
                self.hidden.update(dict.fromkeys(command.keys, hidden))
        elif entry := known.explain(case):
            self.statistics.known[entry.name] += 1
            if entry.diverges:
                self.distrust(command)
            if exact := known.exact_trim(case):
                self.exact_trims[command.keys[0]] = exact
        else:
            self.fail(command, context, redis, quartet)
            self.distrust(command)

    def agree(self, case: known.Case) -> bool:
        return next(self.unexplained(case), None) is None

    def unexplained(self, case: known.Case) -> Iterator[tuple[Reply, Reply]]:
        """The parts of the replies that differ for no known reason."""
        tolerance_ms = int(time.time() * 1000) - self.started_ms + CLOCK_SLACK_MS

        def visit(redis: Reply, quartet: Reply) -> Iterator[tuple[Reply, Reply]]:
            for part in differences(redis, quartet, tolerance_ms):
                if not (found := known.adjust(case, *part)):
                    yield part
                    continue
                self.statistics.known[found[0]] += 1
                yield from visit(found[1], part[1])

        return visit(case.redis, case.quartet)

    def is_suspect(self, command: Command) -> bool:
        return self.all_suspect or (
            bool(self.suspect) and (command.reads_unnamed_keys or not self.suspect.isdisjoint(command.keys))
        )

    def distrust(self, command: Command) -> None:
        self.suspect.update(command.keys)
        for key in command.keys:
            self.hidden.pop(key, None)
            self.exact_trims.pop(key, None)
        self.all_suspect |= command.name in ("FLUSHALL", "FLUSHDB")

    def fail(self, command: Command, context: Context, redis: object, quartet: object, what: str = "") -> None:
        keys = set(command.keys)
        related = [
            f"[{where}] {earlier}"
            for earlier, where in self.history
            if where.database == context.database and keys & set(earlier.keys)
        ]
        parts: tuple[Reply, ...] = ()
        if isinstance(redis, Reply) and isinstance(quartet, Reply):
            parts = next(
                self.unexplained(known.Case(command, context, normalize(command, redis), normalize(command, quartet))), ()
            )
        signature = f"{what}{command.name} {[part.data[:24] if part.is_error else part.kind for part in parts]}"
        first = " against ".join(map(str, parts)) if parts != (redis, quartet) else ""
        self.failures.append(Failure(f"{what}{command}", context, str(redis), str(quartet), first, signature, related[-8:]))

    def abort(self, reason: str) -> None:
        """Records that a connection broke or a reply never came."""
        recent = [f"[{where}] {earlier}" for earlier, where in self.history[-8:]]
        self.failures.append(Failure(f"aborted {reason}", None, "", "", "", reason, recent))

    def differing(self, client: Client, keys: Iterable[bytes]) -> dict[bytes, known.Case]:
        """The keys whose type, expiry or value differs, each with the read that shows it."""
        found: dict[bytes, known.Case] = {}

        def read(commands: list[Command]) -> list[known.Case]:
            for connection in client.both:
                connection.send(each.argv for each in commands)
            cases = [
                known.Case(c, client.context, normalize(c, client.redis.read()), normalize(c, client.quartet.read()), self.history)
                for c in commands
            ]
            for case in cases:
                if not self.agree(case):
                    found.setdefault(case.command.keys[0], case)
            return cases

        types = read([command("TYPE", key, keys=(key,)) for key in sorted(keys)])
        values = read(
            [
                command(*(case.command.keys[0] if word is None else word for word in reader), keys=case.command.keys)
                for case in types
                if case.redis.data in READERS
                for reader in (*READERS[case.redis.data], ("PEXPIRETIME", None))
            ]
        )
        hashes = [(case.command.keys, case.redis.leaves()[::2]) for case in values if case.command.name == "HGETALL"]
        read([command("HPEXPIRETIME", key[0], "FIELDS", len(fields), *fields, keys=key) for key, fields in hashes])
        return found

    def check_keys(self, client: Client, keys: Iterable[bytes]) -> None:
        """Compares stored data. No key may be suspect."""
        for key, case in self.differing(client, keys).items():
            self.fail(case.command, case.context, case.redis, case.quartet, "stored data differs: ")
            self.delete(client, key)

    def all_keys(self, client: Client) -> set[bytes]:
        return {key for connection in client.both for key in connection.require("KEYS", "*").leaves()}

    def resynchronize(self, databases: list[Client], database: int) -> None:
        """`databases` has an idle client for each database."""
        for trim in () if self.all_suspect else self.exact_trims.values():
            self.check_trim(databases[database], trim)
        for client in databases if self.all_suspect else [databases[database]] if self.suspect else []:
            for key, case in self.differing(client, self.all_keys(client) if self.all_suspect else self.suspect).items():
                if key in self.hidden and not self.all_suspect:
                    name, accepts = self.hidden[key]
                    self.statistics.known[name] += 1
                    if not all(accepts(*part) for part in self.unexplained(case)):
                        self.fail(case.command, case.context, case.redis, case.quartet, "stored data differs: ")
                self.delete(client, key)
        self.suspect, self.all_suspect, self.hidden, self.exact_trims = set(), False, {}, {}

    def check_trim(self, client: Client, exact: Command) -> None:
        """Checks that an approximate trim has removed no entry that the exact one keeps."""
        redis, quartet = (connection.pipeline([exact.argv, (b"XLEN", *exact.keys)])[1] for connection in client.both)
        if redis != quartet:
            self.fail(exact, client.context, redis, quartet, "the length differs after ")

    def delete(self, client: Client, key: bytes) -> None:
        self.history.append((command("DEL", key, keys=(key,)), client.context))
        if self.trace:
            print(f"[resynchronizing database {client.context.database}] DEL {quote(key)}")
        for connection in client.both:
            connection.require("DEL", key)
