"""A node with one key, which a test restarts with other options."""

import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from typing import Any

from tests.lab import HOST, Cluster, Connection, Error, Host, Node, eventually, expect, free_port, memory_directory, output
from tests.lab import PORT_OPTIONS, quartet_binary, wait_for

PASSWORD = "sesame"
# The contents of the files `first` and `second`.
FIRST, SECOND = "the-first-secret-of-this-test", "the-second-secret-of-this-test"
EFFECT_LIMIT_S = 60
# The value of each option, without its dashes. A switch has `True`, and `None` omits the option.
Options = Mapping[str, object]


def serves(node: Node) -> bool:
    """Waits until a starting node is ready, or has refused to start."""
    wait_for("the start", lambda: node.process.poll() is not None or is_ready(node))
    expect(node.process.poll() in (None, 2), node.process)
    return node.process.poll() is None


def is_ready(node: Node) -> bool:
    try:
        return bool(node.status()["ready"])
    except (OSError, AssertionError):  # it does not serve yet, or has exited
        return False


class Trial:
    """In an option's value, `{port}` is a free port, `{dir}` a directory and `{peer}` the node's peer address."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.directory = cluster, cluster.directory
        self.port = free_port()
        self.node = cluster.define(environment={"QUARTET_REQUIREPASS": PASSWORD})
        self.options: dict[str, object] = {"bootstrap-expect": 1, "shards": 2}
        self.is_changed = False
        self.witness_port = 0
        (self.directory / "first").write_text(FIRST + "\n")
        (self.directory / "second").write_text(SECOND + "\n")

    def start(self, changes: Options) -> bool:
        """Starts the node again with these changes, and returns whether it serves."""
        self.node.kill()
        self.options |= changes
        options = {name: self._expand(value) for name, value in self.options.items() if value is not None}
        defaults = zip(PORT_OPTIONS, self.node.ports, strict=True)
        ports = [int(options.pop(name, port)) for name, port in defaults]
        host, data = Host(options.pop("listen", HOST)), Path(options.pop("data", self.node.data))
        words = [f"--{name}" if value == "True" else f"--{name}={value}" for name, value in options.items()]
        tls = self.client_tls("a", "a") if options.get("tls") == "required" else None
        self.node = replace(self.node, data=data, host=host, ports=ports, options=words, tls=tls)
        self.cluster.stack.callback(self.node.kill)
        self.node.start()
        return serves(self.node)

    def _expand(self, value: object) -> str:
        return str(value).format(port=self.port, dir=self.directory, peer=self.node.peer_at)

    def status(self) -> dict[str, Any]:
        return self.node.status()

    def member(self) -> dict[str, Any]:
        return dict(self.status()["nodes"][0])

    def ask(self, *command: object, port: int | None = None) -> Any:
        """The reply to a client that has logged in, or `None` if the port is closed."""
        try:
            with Connection((self.node.host.address, port or self.node.ports[0]), self.node.tls) as connection:
                connection.do("AUTH", PASSWORD)
                return connection.do(*command)
        except OSError:
            return None

    def accepts(self, *command: object, tls: ssl.SSLContext | None = None) -> bool:
        """Whether a client that has not logged in may send this."""
        try:
            with Connection((self.node.host.address, self.node.ports[0]), tls) as connection:
                return not isinstance(connection.do(*command), Error)
        except OSError:
            return False

    def http_get(self, path: str, headers: Mapping[str, str]) -> HTTPResponse:
        with closing(HTTPConnection(self.node.http_at)) as http:
            http.request("GET", path, headers=dict(headers))
            return http.getresponse()

    def http_status(self, path: str, headers: Mapping[str, str]) -> int:
        return self.http_get(path, headers).status

    def soon(self, condition: Callable[[], object]) -> object:
        """For an effect that follows shortly after the start."""
        return eventually(condition, EFFECT_LIMIT_S if self.is_changed else 0)

    def make_certificates(self) -> None:
        """Creates two CAs, `a` and `b`, each with the certificates `node` and `default`."""
        for name in ("a", "b"):
            output(quartet_binary(), "certs", self.directory / name, "--host", HOST, "--user", "default")

    def client_tls(self, ca: str, certificate: str | None = None) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.directory / ca / "ca.crt")
        if certificate:
            context.load_cert_chain(self.directory / certificate / "default.crt", self.directory / certificate / "default.key")
        return context

    def admits_peer(self, *options: str) -> bool:
        """Whether a new node with these options can join."""
        peer = self.cluster.define(f"--join={self.node.peer_at}", *map(self._expand, options))
        peer.start()
        outcomes = ("of cluster", "rejected", "TLS handshake failed")
        outcome = wait_for("the handshake", lambda: next((it for it in outcomes if it in peer.log.read_text()), None))
        peer.kill()
        return outcome == "of cluster"


@contextmanager
def new_cluster() -> Iterator[Cluster]:
    with ExitStack() as stack:
        yield Cluster(stack, memory_directory(), limit_s=120)
