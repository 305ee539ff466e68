"""TCP proxies that record the traffic between nodes."""

import socket
import threading
from contextlib import suppress

Address = tuple[str, int]


class Recorder:
    """Keeps each direction of each connection apart, so that a value is found across reads."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.streams: list[bytearray] = []

    def size(self) -> int:
        with self.lock:
            return sum(map(len, self.streams))

    def has_seen(self, value: bytes) -> bool:
        with self.lock:
            return any(value in stream for stream in self.streams)

    def forward(self, address: Address, target: Address) -> None:
        """Forwards connections from `address` to `target` until the process ends."""
        listener = socket.create_server(address)

        def accept() -> None:
            while True:
                client, _ = listener.accept()
                threading.Thread(target=self.serve, args=(client, target), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()

    def serve(self, client: socket.socket, target: Address) -> None:
        # The target refuses connections while it restarts.
        with client, suppress(OSError), socket.create_connection(target) as server:
            replies = threading.Thread(target=self.copy, args=(server, client), daemon=True)
            replies.start()
            self.copy(client, server)
            replies.join()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        stream = bytearray()
        with self.lock:
            self.streams.append(stream)
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                with self.lock:
                    stream += data
                sink.sendall(data)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_WR)
