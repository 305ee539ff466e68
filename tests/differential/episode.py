"""The state of one seed's run, which all scenarios share."""

from collections.abc import Iterable
from random import Random

from tests.lab import Reply

from . import known
from .checker import Checker
from .clients import Client, Clients
from .command import Command
from .generator import Generator
from .normalize import restore_types, saturate
from .reference import Reference, is_overloaded, reference

DATABASES = (0, 1)


class Episode:
    # The other transactions end with DISCARD.
    exec_share = 0.95

    def __init__(self, random: Random, generator: Generator, clients: Clients, checker: Checker) -> None:
        self.random = random
        self.generator = generator
        self.clients = clients
        self.checker = checker
        self.database = 0
        self.nodes = self.all_nodes()

    def all_nodes(self) -> list[int]:
        return list(range(len(self.clients.servers.nodes)))

    def place(self) -> tuple[int, int, int]:
        return self.random.choice(self.nodes), self.database, self.random.choice((2, 3))

    def client(self, mode: str = "plain") -> Client:
        """A long-lived client of the current database, with a random node and protocol."""
        return self.clients.get(*self.place()).in_mode(mode)

    def new_client(self, mode: str = "plain") -> Client:
        return self.clients.open(*self.place()).in_mode(mode)

    def is_rejected(self, result: Reply, queued: Iterable[Reply] = ()) -> bool:
        """Whether Quartet may reject a whole transaction or script in this way. Redis must not run it then."""
        return is_overloaded(result)

    def references(self, commands: list[Command], replies: list[Reply] | None) -> list[Reference]:
        """`replies` are Quartet's, or None if it did not run the commands."""
        started_ms = self.checker.started_ms
        return [reference(each, replies[at] if replies else None, started_ms) for at, each in enumerate(commands)]

    def compare(
        self, client: Client, commands: list[Command], references: list[Reference], redis: list[Reply], quartet: list[Reply]
    ) -> None:
        """`redis` has the replies to the commands of all references, in order."""
        remaining = iter(redis)
        for each, asked, reply in zip(commands, references, quartet, strict=True):
            expected = asked.expected([next(remaining) for _ in asked.commands])
            if client.context.mode == "script":
                expected = expected._replace(reply=saturate(expected.reply, reply))
            if client.context.http:
                reply = restore_types(expected.reply, reply)
            self.checker.statistics.not_applied += not asked.commands
            self.checker.check(each, client.context, expected.reply, reply)
            if expected.diverges:
                self.checker.distrust(each)

    def replay(self, client: Client, commands: list[Command], quartet: list[Reply]) -> None:
        """Runs in Redis what Quartet has already replied to, and compares."""
        references = self.references(commands, quartet)
        redis = client.redis.pipeline([argv for asked in references for argv in asked.commands])
        self.compare(client, commands, references, redis, quartet)

    def run(self, client: Client, *commands: Command) -> list[Reply]:
        """Sends the commands in one write, compares the replies, and returns Quartet's."""
        quartet = client.quartet.pipeline([each.argv for each in commands])
        self.replay(client, list(commands), quartet)
        if any(map(known.script_cache_is_local, commands)):
            for node in self.all_nodes():
                for connection in self.clients.control(node).both:
                    connection.require("SCRIPT", "FLUSH")
        return quartet

    def resynchronize(self) -> None:
        self.checker.resynchronize([self.clients.control(0, database) for database in DATABASES], self.database)

    def check_keys(self, *commands: Command) -> None:
        """Compares the data under the keys of these commands."""
        self.resynchronize()
        self.checker.check_keys(self.client(), {key for each in commands for key in each.keys})
