"""A RESP2 and RESP3 connection that keeps the type of every reply."""

import socket
import ssl
import struct
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, Self

Argv = tuple[bytes, ...]
# Its words, or a line that is split at spaces.
Command = Sequence[object] | str
Address = tuple[str, int]

# Only a hang reaches this limit.
REPLY_TIMEOUT_S = 90
ENDINGS = ("close", "reset", "half-close")


class Simple(str):
    """The value of a simple string."""


class Error(str):
    """The value of an error reply."""


class ErrorReply(ConnectionError):
    """A command that must succeed has failed. The message starts with the server's error."""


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

    def value(self) -> Any:
        """As a plain Python value. A bulk string becomes `bytes`."""
        if self.kind == "%":
            return {name.value(): item.value() for name, item in self.pairs()}
        if self.kind in AGGREGATES:
            return [item.value() for item in self.items]
        return None if self.is_nil else SCALARS[self.kind](self.data)

    def __str__(self) -> str:
        if self.kind in AGGREGATES:
            return f"{self.kind}[{', '.join(map(str, self.items))}]"
        return self.kind if self.is_nil else self.kind + quote(self.data)


AGGREGATES = ("*", "~", "%", ">")
SCALARS: dict[str, Callable[[bytes], object]] = {
    "+": lambda data: Simple(data.decode()),
    "-": lambda data: Error(data.decode()),
    "$": bytes,
    "=": lambda data: data[len("txt:") :],
    ":": int,
    "(": int,
    ",": float,
    "#": lambda data: data == b"t",
}


def quote(data: bytes) -> str:
    """One argument as redis-cli reads it."""
    if data and all(32 < byte < 127 and byte not in b"\"'\\" for byte in data):
        return data.decode()
    return '"' + "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in data) + '"'


def show(argv: Argv) -> str:
    return " ".join(map(quote, argv))


def words(*arguments: object) -> Argv:
    return tuple(argument if isinstance(argument, bytes) else str(argument).encode() for argument in arguments)


def encode(*commands: Command) -> bytes:
    parts = []
    for command in commands:
        arguments = command.split() if isinstance(command, str) else command
        parts.append(b"*%d\r\n" % len(arguments))
        for argument in arguments:
            data = argument if isinstance(argument, bytes) else str(argument).encode()
            parts.append(b"$%d\r\n%s\r\n" % (len(data), data))
    return b"".join(parts)


def open_socket(address: Address, tls: ssl.SSLContext | None = None, server_name: str = "") -> socket.socket:
    plain = socket.create_connection(address, REPLY_TIMEOUT_S)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return tls.wrap_socket(plain, server_hostname=server_name or address[0]) if tls else plain


class Connection:
    """Raises OSError when the server closes the connection or does not reply."""

    def __init__(self, address: Address, tls: ssl.SSLContext | None = None, server_name: str = "") -> None:
        self.socket = open_socket(address, tls, server_name)
        self.reader = self.socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def send(self, commands: Iterable[Command]) -> None:
        self.socket.sendall(encode(*commands))

    def read(self) -> Reply:
        line = self.reader.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "$*" and text == b"-1":
            return Reply(kind + "-1")
        if kind in "$=":
            data = self.reader.read(int(text))
            if self.reader.read(2) != b"\r\n":
                raise ConnectionError(f"a string does not end after {int(text)} bytes: {data[:80]!r}")
            return Reply(kind, data)
        if kind in AGGREGATES:
            return Reply(kind, b"", tuple(self.read() for _ in range(int(text) * (2 if kind == "%" else 1))))
        if kind not in "+-:,#_(":
            raise ConnectionError(f"not a RESP reply: {line!r}")
        return Reply(kind, text)

    def pipeline(self, commands: Sequence[Command]) -> list[Reply]:
        self.send(commands)
        return [self.read() for _ in commands]

    def call(self, *arguments: object) -> Reply:
        return self.pipeline([arguments])[0]

    def do(self, *arguments: object) -> Any:
        """Returns the value of the reply, which may be an `Error`."""
        return self.call(*arguments).value()

    def require_all(self, commands: Sequence[Command]) -> list[Reply]:
        """A pipeline that must succeed, including the commands inside an EXEC."""
        replies = self.pipeline(commands)
        for command, reply in zip(commands, replies, strict=True):
            for part in (reply, *reply.items):
                if part.is_error:
                    raise ErrorReply(f"{part.data.decode(errors='replace')} (in reply to {command!r:.200})")
        return replies

    def require(self, *arguments: object) -> Reply:
        return self.require_all([arguments])[0]

    def run(self, *commands: Command) -> Any:
        """Like `require_all`, but returns the value of the last reply."""
        return self.require_all(commands)[-1].value()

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
