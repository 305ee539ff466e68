"""A connection for long pipelines. It does not decode replies, so that the client costs little."""

import re
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor

from tests.lab import HOST, Command, Connection, ErrorReply, encode

PIPELINE_BYTES = 128 * 1024
END = "end of the pipeline"
SAMPLED_KEYS = 200
END_REPLY = f"\r\n{END}\r\n".encode()
# No value that the benchmarks store looks like this.
ERROR = re.compile(rb"(?:\A|\n)-([A-Z]{3}[^\r]*)")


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


class BulkConnection(Connection):
    def __init__(self, port: int) -> None:
        super().__init__((HOST, port))
        # A server may stop reading until its replies are read, so another thread writes.
        self._writer = ThreadPoolExecutor(1)

    def close(self) -> None:
        self._writer.shutdown(wait=False)
        super().close()

    def transfer(self, pipeline: bytes) -> None:
        """Awaits all replies. Raises `ErrorReply` if one is an error."""
        written = self._writer.submit(self.socket.sendall, pipeline + encode(["ECHO", END]))
        replies = bytearray()
        while not replies.endswith(END_REPLY):
            piece = self.socket.recv(256 * 1024)
            if not piece:
                raise ConnectionError("the server closed the connection")
            replies += piece
        written.result()
        if error := ERROR.search(replies):
            raise ErrorReply(error[1].decode())

    def load(self, commands: Iterable[Command]) -> None:
        for pipeline in pipelines(commands):
            self.transfer(pipeline)

    def accounted_bytes(self) -> int:
        """The size that counts toward the memory limit."""
        return int(self.info("memory", "used_memory_dataset"))

    def reported_bytes(self) -> int:
        """The sum of MEMORY USAGE over all keys, estimated from the keys of a few random draws."""
        keys = [self.run(["RANDOMKEY"]) for _ in range(SAMPLED_KEYS)]
        return sum(int(self.run(["MEMORY", "USAGE", key])) for key in keys) * int(self.run(["DBSIZE"])) // SAMPLED_KEYS
