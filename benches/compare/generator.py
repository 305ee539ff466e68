"""A closed-loop load generator for the Redis protocol: one thread, and one request per client.

It parses replies only far enough to count them, and reaches about 30,000 requests a second. No
value in a reply may contain a line break or start with `$`, `*` or `-`, except for a number.
"""

import random
import select
import time
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from enum import Enum
from functools import partial

from . import stores
from .cpu_time import CpuReading, CpuTime

# How long requests may still take after the end of a run. It exceeds the server's deadline.
DRAIN_S = 10
ARRAY, BULK, ERROR = b"*$-"


class Mark(Enum):
    DONE = "an operation is complete"
    AGAIN = "EXEC returned nil"


# A client's steps yield either a mark, or requests and the number of their replies, and then
# receive the lines of these replies. After an error they start again.
Steps = Generator[tuple[bytes, int] | Mark, list[bytes], None]
# Returns a random number below its argument.
Draw = Callable[[int], int]
# The second argument is a key prefix that the clients of one run share.
Load = Callable[[Draw, str], Steps]


@dataclass
class Target:
    """One database of a store, and the ports over which the clients are spread."""

    store: stores.Store
    ports: list[int]
    database: int = 0


@dataclass
class Tally:
    """The result of one load in one run. `cpu_s` is what the store has used for all loads of the run."""

    seconds: float
    times_s: list[float] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)
    retries: int = 0
    cpu_s: CpuTime = CpuTime(0, 0)

    def rate(self) -> float:
        return len(self.times_s) / self.seconds

    def per_operation(self, total: float) -> float:
        return total / max(len(self.times_s), 1)

    def ms(self, quantile: float) -> float:
        if not self.times_s:
            return float("inf")
        return 1e3 * sorted(self.times_s)[int(quantile * len(self.times_s))]


class Client:
    def __init__(self, port: int, database: int, start: Callable[[], Steps], tally: Tally) -> None:
        self.connection = stores.connect(port)
        self.connection.require("SELECT", database)
        self.socket = self.connection.socket
        self.socket.settimeout(None)
        self.start, self.steps, self.tally = start, start(), tally
        self.since, self.missing, self.partial_line = 0.0, 0, b""
        self.lines: list[bytes] = []

    def advance(self, lines: list[bytes] | None, now: float, is_measured: bool) -> None:
        """Passes the last replies to the load, or restarts it, and sends its next requests."""
        if lines is None:
            self.steps, self.since = self.start(), now
        step = next(self.steps) if lines is None else self.steps.send(lines)
        while isinstance(step, Mark):
            if step is Mark.DONE:
                self.tally.times_s += [now - self.since] * is_measured
                self.since = now
            else:
                self.tally.retries += is_measured
            step = next(self.steps)
        requests, self.missing = step
        self.lines = []
        self.socket.sendall(requests)

    def receive(self) -> list[bytes] | None:
        """Returns the lines of the replies once all have arrived."""
        received = self.socket.recv(1 << 16)
        if not received:
            raise SystemExit("the store closed a connection")
        *lines, self.partial_line = (self.partial_line + received).split(b"\r\n")
        missing = self.missing
        for line in lines:
            if line[0] == ARRAY:
                missing += max(int(line[1:]), 0) - 1
            elif line[0] != BULK or line == b"$-1":
                missing -= 1
        self.missing = missing
        self.lines += lines
        return None if missing else self.lines


def run(target: Target, groups: Sequence[tuple[Load, int]], seconds: float) -> list[Tally]:
    """Runs each load with its number of clients, all at the same time."""
    tallies = [Tally(seconds) for _ in groups]
    prefix, draw = f"r{random.randrange(10**6)}", random.Random().randrange
    clients: list[Client] = []
    with ExitStack() as stack:
        for (load, count), tally in zip(groups, tallies, strict=True):
            for _ in range(count):
                port = target.ports[len(clients) % len(target.ports)]
                clients.append(Client(port, target.database, partial(load, draw, prefix), tally))
                stack.enter_context(clients[-1].connection)
        cpu_s = drive(target.store, clients, seconds)
    for tally in tallies:
        tally.cpu_s = cpu_s
    return tallies


def drive(store: stores.Store, clients: list[Client], seconds: float) -> CpuTime:
    """Warms up, measures, and awaits the last replies. Returns the store's measured CPU time.

    Errors count in all three phases, because a request's deadline may be longer than the run.
    """
    busy = {client.socket.fileno(): client for client in clients}
    now = time.monotonic()
    begin = now + min(seconds / 4, 0.5)
    end = begin + seconds
    readings: list[CpuReading] = []
    with select.epoll() as poll:
        for client in clients:
            poll.register(client.socket, select.EPOLLIN)
            client.advance(None, now, False)
        while busy and now < end + DRAIN_S:
            events = poll.poll(0.05)
            now = time.monotonic()
            while len(readings) < (now >= begin) + (now >= end):
                readings.append(CpuReading(store.processes))
            for descriptor, _ in events:
                client = busy[descriptor]
                if (lines := client.receive()) is None:
                    continue
                error = next((it for it in lines if it[0] == ERROR and not it[1:].isdigit()), None)
                if error:
                    client.tally.errors[error[1:].split()[0].decode()] += 1
                if now < end:
                    client.advance(None if error else lines, now, now >= begin)
                else:
                    poll.unregister(descriptor)
                    del busy[descriptor]
    for client in busy.values():
        client.tally.errors["no reply"] += 1
    return readings[0].until(readings[1])
