"""What all workloads have in common, and the threads that run them."""

import threading
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from tests.lab import Argv, Connection, Node, Reply, words

from .cases import Case
from .client import Client, Journal

WEAK_LEVELS = ("causal", "eventual")
READS_PER_PIPELINE = 200


class Side(Enum):
    MAJORITY = "majority"
    VICTIM = "victim"


BOTH_SIDES = (Side.MAJORITY, Side.VICTIM)


class Defect(NamedTuple):
    """Something wrong with the data of `client`. `kind` is one word; `key` is the affected key."""

    client: Client
    kind: str
    key: str
    detail: str = ""


@dataclass
class Setting:
    """The case as the workloads see it. The victim is the node that fails."""

    case: Case
    outage_s: float
    deadline_ms: int
    majority: list[Node]
    victim: Node
    journal: Journal

    def side(self, node: Node) -> Side:
        return Side.VICTIM if node is self.victim else Side.MAJORITY


class Workload(ABC):
    """One client at each node of `sides`. Each runs `step` in its own thread, at most every `interval_s`."""

    name: str
    level = "linearizable"
    sides: Sequence[Side] = BOTH_SIDES
    interval_s = 0.25
    steps = 50_000

    def __init__(self, setting: Setting) -> None:
        self.setting = setting
        nodes = [*setting.majority, setting.victim]
        self.clients = [self.client_at(node) for node in nodes if setting.side(node) in self.sides]

    def client_at(self, node: Node) -> Client:
        return Client(self.name, self.level, node, self.setting.deadline_ms, self.setting.journal)

    @abstractmethod
    def step(self, client: Client, number: int) -> None:
        """`number` counts from 1 for each client."""

    def finish(self, client: Client) -> None:
        """Runs after the last step of all clients."""
        client.close()

    @abstractmethod
    def verify(self, reader: Connection) -> Iterable[Defect]:
        """Compares the converged cluster with the replies that the clients got."""


def read_all(reader: Connection, commands: Sequence[Argv]) -> Iterator[Reply]:
    for first in range(0, len(commands), READS_PER_PIPELINE):
        yield from reader.require_all(commands[first : first + READS_PER_PIPELINE])


class Values:
    """Strings that are each written once."""

    def __init__(self) -> None:
        self.acknowledged: dict[str, tuple[Client, bytes]] = {}

    def set(self, client: Client, keys: Sequence[str]) -> None:
        values = [key.encode().ljust(100, b".") for key in keys]
        replies = client.pipeline([words("SET", key, value) for key, value in zip(keys, values, strict=True)])
        for key, value, reply in zip(keys, values, replies, strict=True):
            if reply:
                self.acknowledged[key] = client, value

    def verify(self, reader: Connection) -> Iterator[Defect]:
        replies = read_all(reader, [words("GET", key) for key in self.acknowledged])
        for (key, (client, value)), reply in zip(self.acknowledged.items(), replies, strict=True):
            if reply.data != value:
                yield Defect(client, "lost" if reply.is_nil else "changed", key, f"it is {reply}")


class Counters:
    """Strings, or fields of hashes, that one client increments by 1."""

    def __init__(self) -> None:
        self.sent: Counter[tuple[Client, str, str | None]] = Counter()
        self.acknowledged: Counter[tuple[Client, str, str | None]] = Counter()

    def record(self, client: Client, key: str, field: str | None, reply: Reply | None) -> None:
        self.sent[client, key, field] += 1
        self.acknowledged[client, key, field] += reply is not None

    def verify(self, reader: Connection) -> Iterator[Defect]:
        reads = [words("HGET", key, field) if field else words("GET", key) for _, key, field in self.sent]
        for (counter, sent), reply in zip(self.sent.items(), read_all(reader, reads), strict=True):
            client, key, _ = counter
            value, acknowledged = int(reply.data or 0), self.acknowledged[counter]
            if not acknowledged <= value <= sent:
                detail = f"it is {value} after {sent} increments, of which {acknowledged} were acknowledged"
                yield Defect(client, "lost" if value < acknowledged else "duplicated", key, detail)


class Running:
    """The threads of some workloads. They end with their steps, with `stop`, or after `limit_s`."""

    def __init__(self, workloads: Sequence[Workload], limit_s: float) -> None:
        self.pairs = [(workload, client) for workload in workloads for client in workload.clients]
        self.stopping = threading.Event()
        self.ends_at = time.monotonic() + limit_s
        self.pool = ThreadPoolExecutor(max(1, len(self.pairs)))
        self.threads: list[Future[None]] = [self.pool.submit(self.repeat, *pair) for pair in self.pairs]

    def repeat(self, workload: Workload, client: Client) -> None:
        for number in range(1, workload.steps + 1):
            began = time.monotonic()
            if began > self.ends_at:
                raise AssertionError(f"the workload {workload.name} ran out of time at step {number}")
            workload.step(client, number)
            if self.stopping.wait(began + workload.interval_s - time.monotonic()):
                return

    def stop(self) -> None:
        self.stopping.set()

    def join(self) -> None:
        """Raises the exception of any thread."""
        for thread in self.threads:
            thread.result()
        for finishing in [self.pool.submit(workload.finish, client) for workload, client in self.pairs]:
            finishing.result()
        self.pool.shutdown()
