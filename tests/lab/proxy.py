"""A TCP proxy. A subclass overrides `forward` to record, delay or lose data."""

import socket
import threading
from contextlib import suppress

from .machine import HOST, free_port
from .resp import Address


class Proxy:
    """Forwards the connections to `port` until `close`, with a thread for each direction."""

    def __init__(self, target: Address) -> None:
        self.target, self.port = target, free_port()
        self._listener = socket.create_server((HOST, self.port))
        threading.Thread(target=self._accept, daemon=True).start()

    def forward(self, data: bytes, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        """An OSError ends this direction of the connection."""
        sink.sendall(data)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        with suppress(OSError), self._listener:
            while True:
                threading.Thread(target=self._serve, args=[self._listener.accept()[0]], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        # The target refuses connections while it restarts.
        with client, suppress(OSError), socket.create_connection(self.target) as server:
            replies = threading.Thread(target=self._copy, args=(server, client, False), daemon=True)
            replies.start()
            self._copy(client, server, True)
            replies.join()

    def _copy(self, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                self.forward(data, source, sink, is_request)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_WR)
