"""A connection for long pipelines. It does not decode replies, so that the client costs little."""

import re
import socket
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

# Words that are separated by spaces, or a sequence of words if one contains a space.
Command = str | Sequence[str]

PIPELINE_BYTES = 128 * 1024
TIMEOUT_S = 120
END = "end of the pipeline"
END_REPLY = f"${len(END)}\r\n{END}\r\n".encode()
# No value that the benchmarks store looks like this.
ERROR = re.compile(rb"(?:\A|\n)-([A-Z]{3}[^\r]*)")


class Rejected(Exception):
    """An error reply."""


def encode(command: Command) -> bytes:
    words = command.split() if isinstance(command, str) else command
    return (f"*{len(words)}\r\n" + "".join([f"${len(word)}\r\n{word}\r\n" for word in words])).encode()


def pipelines(commands: Iterable[Command]) -> Iterator[bytes]:
    """Encodes the commands in pipelines of about `PIPELINE_BYTES`."""
    pipeline = bytearray()
    for command in commands:
        pipeline += encode(command)
        if len(pipeline) >= PIPELINE_BYTES:
            yield bytes(pipeline)
            pipeline.clear()
    if pipeline:
        yield bytes(pipeline)


class Connection:
    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # A server may stop reading until its replies are read, so another thread writes.
        self._writer = ThreadPoolExecutor(1)

    def close(self) -> None:
        self._writer.shutdown(wait=False)
        self._socket.close()

    def send(self, pipeline: bytes) -> bytes:
        """Returns the bytes of all replies. Raises `Rejected` if one is an error."""
        written = self._writer.submit(self._socket.sendall, pipeline + encode(["ECHO", END]))
        replies = bytearray()
        while not replies.endswith(END_REPLY):
            piece = self._socket.recv(256 * 1024)
            if not piece:
                raise ConnectionError("the server closed the connection")
            replies += piece
        written.result()
        if error := ERROR.search(replies):
            raise Rejected(error[1].decode())
        return bytes(replies[: -len(END_REPLY)])

    def do(self, command: Command) -> bytes:
        return self.send(encode(command))

    def load(self, commands: Iterable[Command]) -> None:
        for pipeline in pipelines(commands):
            self.send(pipeline)

    def accounted_bytes(self) -> int:
        """The size that counts toward the memory limit."""
        return int(self.do("INFO memory").split(b"used_memory_dataset:")[1].split()[0])


def connect(port: int) -> closing[Connection]:
    return closing(Connection(port))
