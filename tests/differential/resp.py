"""A RESP2 and RESP3 connection that keeps the type of every reply."""

import socket
import struct
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

Argv = tuple[bytes, ...]
Address = tuple[str, int]

# Only a hang reaches this limit.
REPLY_TIMEOUT_S = 90
ENDINGS = ("close", "reset", "half-close")


class Reply(NamedTuple):
    """`kind` is the RESP type byte, or `$-1` or `*-1`. The items of a map alternate between key and value."""

    kind: str
    data: bytes = b""
    items: tuple["Reply", ...] = ()

    @property
    def is_error(self) -> bool:
        return self.kind == "-"

    @property
    def is_nil(self) -> bool:
        return self.kind in ("_", "$-1", "*-1")

    def leaves(self) -> list[bytes]:
        """The scalar values, depth first."""
        if self.kind in AGGREGATES:
            return [leaf for item in self.items for leaf in item.leaves()]
        return [] if self.is_nil else [self.data]

    def pairs(self) -> list[tuple["Reply", "Reply"]]:
        return list(zip(self.items[::2], self.items[1::2], strict=False))

    def __str__(self) -> str:
        if self.kind in AGGREGATES:
            return f"{self.kind}[{', '.join(map(str, self.items))}]"
        return self.kind if self.is_nil else self.kind + quote(self.data)


AGGREGATES = ("*", "~", "%", ">")


def quote(data: bytes) -> str:
    """One argument as redis-cli reads it."""
    if data and all(32 < byte < 127 and byte not in b"\"'\\" for byte in data):
        return data.decode()
    return '"' + "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in data) + '"'


def show(argv: Argv) -> str:
    return " ".join(map(quote, argv))


def words(*arguments: bytes | str | int) -> Argv:
    return tuple(argument if isinstance(argument, bytes) else str(argument).encode() for argument in arguments)


def encode(commands: Iterable[Argv]) -> bytes:
    return b"".join(
        b"*%d\r\n" % len(argv) + b"".join(b"$%d\r\n%s\r\n" % (len(argument), argument) for argument in argv) for argv in commands
    )


class Connection:
    """Raises OSError when the server closes the connection or does not reply."""

    def __init__(self, address: Address) -> None:
        self.socket = socket.create_connection(address, REPLY_TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")

    def send(self, commands: Iterable[Argv]) -> None:
        self.socket.sendall(encode(commands))

    def read(self) -> Reply:
        line = self.reader.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "$*" and text == b"-1":
            return Reply(kind + "-1")
        if kind in "$=":
            return Reply(kind, self.reader.read(int(text) + 2)[:-2])
        if kind in AGGREGATES:
            return Reply(kind, b"", tuple(self.read() for _ in range(int(text) * (2 if kind == "%" else 1))))
        if kind not in "+-:,#_(":
            raise ConnectionError(f"not a RESP reply: {line!r}")
        return Reply(kind, text)

    def pipeline(self, commands: Sequence[Argv]) -> list[Reply]:
        self.send(commands)
        return [self.read() for _ in commands]

    def call(self, *arguments: bytes | str | int) -> Reply:
        return self.pipeline([words(*arguments)])[0]

    def require(self, *arguments: bytes | str | int) -> Reply:
        """For the commands of the test itself, which must succeed."""
        reply = self.call(*arguments)
        if reply.is_error:
            raise ConnectionError(f"{show(words(*arguments))} failed: {reply}")
        return reply

    def info(self, section: str, field: str) -> str:
        lines = self.require("INFO", section).data.decode().splitlines()
        return next(line.split(":", 1)[1] for line in lines if line.startswith(field + ":"))

    def end(self, how: str) -> None:
        """Ends the connection in one of the `ENDINGS`. After a half-close the caller must still call `close`."""
        if how == "half-close":
            # The server may have closed its side already.
            with suppress(OSError):
                self.socket.shutdown(socket.SHUT_WR)
            return
        if how == "reset":
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()

    def close(self) -> None:
        self.reader.close()
        self.socket.close()
