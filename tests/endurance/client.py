"""An application's connection to one node, which counts its requests and records every error."""

import threading
import time
from collections.abc import Sequence
from dataclasses import astuple, dataclass
from typing import NamedTuple

from tests.lab import Argv, Connection, Node, Reply, show, words

DISCONNECTED = "DISCONNECTED"
# This must not pass for the TRYAGAIN of a limit.
OVERLOADED = "TRYAGAIN overloaded"


@dataclass(frozen=True)
class Usage:
    """What clients have sent. A pipeline is one round trip."""

    round_trips: int = 0
    commands: int = 0
    argument_bytes: int = 0

    def __add__(self, other: "Usage") -> "Usage":
        return Usage(*(a + b for a, b in zip(astuple(self), astuple(other), strict=True)))

    def __sub__(self, other: "Usage") -> "Usage":
        return Usage(*(a - b for a, b in zip(astuple(self), astuple(other), strict=True)))


class Error(NamedTuple):
    client: "Client"
    sent: float
    received: float
    code: str
    text: str


class Journal:
    """Shared by all clients."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.usage = Usage()
        self.errors: list[Error] = []

    def count(self, commands: Sequence[Argv]) -> None:
        with self.lock:
            self.usage += Usage(1, len(commands), sum(len(word) for argv in commands for word in argv))


@dataclass(eq=False)
class Client:
    """A command that fails returns None. Its outcome is then unknown, whatever the error was."""

    workload: str
    level: str
    node: Node
    deadline_ms: int
    journal: Journal
    connection: Connection | None = None
    successes: int = 0

    def call(self, *arguments: bytes | str | int) -> Reply | None:
        return self.pipeline([words(*arguments)])[0]

    def pipeline(self, commands: Sequence[Argv]) -> list[Reply | None]:
        sent = time.monotonic()
        try:
            replies = self.connected().pipeline(commands)
        except OSError as error:
            self.journal.errors.append(Error(self, sent, time.monotonic(), DISCONNECTED, repr(error)))
            self.close()
            return [None] * len(commands)
        self.journal.count(commands)
        # EXEC has its errors inside the reply.
        failures = [next((it for it in (reply, *reply.items) if it.is_error), None) for reply in replies]
        errors = [(argv, it.data.decode()) for argv, it in zip(commands, failures, strict=True) if it]
        for position, (argv, text) in enumerate(errors):
            code = OVERLOADED if text.startswith(OVERLOADED) else text.split()[0]
            # EXECABORT only repeats an earlier error of its transaction.
            if code != "EXECABORT" or position == 0:
                self.journal.errors.append(Error(self, sent, time.monotonic(), code, f"{show(argv)[:60]}: {text}"))
            # The session may stay ahead of this node, so the application starts a new one.
            if code == "BEHIND":
                self.close()
        self.successes += failures.count(None)
        return [None if failure else reply for reply, failure in zip(replies, failures, strict=True)]

    def connected(self) -> Connection:
        if self.connection is None:
            self.connection = self.node.session(self.level, self.deadline_ms)
        return self.connection

    def close(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None
