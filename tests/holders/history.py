"""Clients that mostly read a few keys, and the history that they record for `quartet check`.

Every written value is unique. Most reads are plain commands, whose replies have no version.
"""

import itertools
import json
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from typing import Any

from tests.lab import Connection, Node, Reply, attempt, quartet_binary, repeating
from tests.lab.processes import Completed

KEYS = [f"key:{number}" for number in range(8)]
INTERVAL_S = 0.005
# Writers keep to this ratio, so that the reads justify leases however slow the machine is.
READS_PER_WRITE = 40
# A reader at a node that is cut off soon tries another key, for which it may still have a lease.
READ_DEADLINE_MS = 100


class History:
    def __init__(self) -> None:
        self._operations: list[dict[str, Any]] = []
        self._numbers = itertools.count()

    def __len__(self) -> int:
        return len(self._operations)

    def _record(self, op: str, key: str, invoked: int, **fields: object) -> dict[str, Any]:
        """Each operation has its own client, because those of one pipeline overlap."""
        operation = {"client": next(self._numbers), "op": op, "key": key, "invoke": invoked, **fields}
        self._operations.append(operation)
        return operation

    def _record_read(self, key: str, invoked: int, reply: Reply, version: int | None = None) -> None:
        """A failed read has no effect, and is left out."""
        if not reply.is_error:
            value = None if reply.is_nil else reply.data.decode()
            self._record("get", key, invoked, value=value, version=version, status="ok")["return"] = time.monotonic_ns()

    def write(self, connection: Connection, key: str) -> bool:
        """Returns whether the write was acknowledged."""
        value = str(next(self._numbers))
        operation = self._record("set", key, time.monotonic_ns(), value=value, status="unknown")
        reply = connection.call("WITH", key, "linearizable", "META", "LINE", "DO", "SET", key, value)
        if not reply.is_error:
            operation |= {"return": time.monotonic_ns(), "status": "ok", "version": version_in(reply)}
        elif reply.data.startswith(b"NOQUORUM"):
            operation |= {"return": time.monotonic_ns(), "status": "fail"}
        return not reply.is_error

    def send_reads(self, connection: Connection, keys: Sequence[str]) -> Callable[[], None]:
        """Sends a pipeline of GETs. Returns the function that awaits and records their replies."""
        invoked = time.monotonic_ns()
        connection.send([("GET", key) for key in keys])

        def receive() -> None:
            for key in keys:
                self._record_read(key, invoked, connection.read())

        return receive

    def _read(self, connection: Connection) -> None:
        keys, invoked = random.sample(KEYS, 3), time.monotonic_ns()
        match random.choice(("plain", "pipelined", "several", "metadata")):
            case "plain":
                self.send_reads(connection, keys[:1])()
            case "pipelined":
                self.send_reads(connection, keys)()
            case "several":
                for key, item in zip(keys, connection.call("MGET", *keys).items, strict=False):
                    self._record_read(key, invoked, item)
            case "metadata":
                reply = connection.call("WITH", keys[0], "linearizable", "META", "LINE", "DO", "GET", keys[0])
                if not reply.is_error:
                    self._record_read(keys[0], invoked, reply.items[0], version_in(reply))

    def _reader(self, node: Node) -> Iterator[None]:
        with node.session(deadline_ms=READ_DEADLINE_MS) as connection:
            while True:
                self._read(connection)
                yield

    def _writer(self, node: Node, writers: int) -> Iterator[None]:
        with node.connect() as connection:
            while True:
                due = len(self) + writers * READS_PER_WRITE
                while len(self) < due:
                    yield
                self.write(connection, random.choice(KEYS))

    def readers(self, nodes: Sequence[Node]) -> AbstractContextManager[None]:
        return repeating([partial(self._reader, node) for node in nodes], INTERVAL_S, (OSError,))

    def writers(self, nodes: Sequence[Node]) -> AbstractContextManager[None]:
        return repeating([partial(self._writer, node, len(nodes)) for node in nodes], INTERVAL_S, (OSError,))

    def check(self, file: Path) -> Completed:
        file.write_text("".join(json.dumps(operation) + "\n" for operation in self._operations))
        return attempt(quartet_binary(), "check", file, "--level=linearizable", limit_s=None)


def version_in(reply: Reply) -> int:
    _level, _state, _node, version, *_ = reply.items[1].data.split()
    return int(version)
