"""A cluster whose links pass through recording proxies, and whose nodes change their binaries."""

import argparse
import socket
from collections.abc import Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from tests.lab import HOST, PREVIOUS_PROTOCOL, PREVIOUS_RELEASE, Cluster, Node, Process, Proxy, quartet_binary, released_binary, wait_for

CLUSTER_SECRET = "the secret of the upgrade test"
HOLD = "QUARTET_HOLD_UPGRADE"
# Only ends a hang.
WAIT_LIMIT_S = 120
# What a node logs when state digests differ.
STATE_DIFFERS = "differs between this node and node"

wait_until = partial(wait_for, limit_s=WAIT_LIMIT_S, pause_s=0.05, ignoring=())


def parse_options(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parses the command line, and adds the binaries `old` and `new`."""
    parser.add_argument("--old", type=Path, help=f"default: a build of commit {PREVIOUS_RELEASE}")
    options = parser.parse_args()
    options.new = quartet_binary()
    options.old = (options.old or released_binary()).resolve()
    return options


class ProxiedCluster(Cluster):
    def __init__(self, stack: ExitStack, binaries: Sequence[Path], *options: str) -> None:
        super().__init__(stack, limit_s=WAIT_LIMIT_S)
        # Whether clients may connect. They may not while the whole cluster restarts.
        self.takes_load = True
        # The processes that have received SIGTERM or SIGKILL.
        self.stopped: list[Process] = []
        # Each direction of each connection is kept apart, so that a value is found across reads.
        self._streams = streams = dict[socket.socket, bytearray]()

        class Recorder(Proxy):
            def forward(self, data: bytes, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
                streams.setdefault(source, bytearray()).extend(data)
                sink.sendall(data)

        for binary in binaries:
            node = self.define(*options, binary=binary, environment={"QUARTET_CLUSTER_SECRET": CLUSTER_SECRET})
            proxy = stack.enter_context(closing(Recorder((HOST, node.ports[2]))))
            node.peer_at = f"{HOST}:{proxy.port}"
            node.options.append(f"--advertise-peer={node.peer_at}")
        self.bootstrap()
        self.wait_for_protocol(PREVIOUS_PROTOCOL)

    def recorded_bytes(self) -> int:
        return sum(map(len, self._streams.copy().values()))

    def has_recorded(self, value: bytes) -> bool:
        return any(value in stream for stream in self._streams.copy().values())

    def stop(self, node: Node) -> None:
        self.stopped.append(node.process)
        node.process.stop()

    def restart(self, node: Node, binary: Path) -> None:
        self.stop(node)
        node.start(binary)
        self.wait_until_ready()
