"""Starts nodes: a single one with `quartet start`, or a whole cluster with `quartet dev`."""

import base64
import json
import os
import re
import shutil
import ssl
import sys
from collections.abc import Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from .machine import HOST, free_port, scratch
from .network import Host
from .processes import Completed, Process, attempt
from .resp import Address, Command, Connection, open_socket
from .results import expect
from .waiting import eventually

# Long enough that a busy machine causes no timeout, and shorter than the socket's own.
DEADLINE_MS = 60_000
# `quartet dev` also listens up to this far above its first port.
DEV_PORT_SPAN = 464
# The options of `Node.ports`.
PORT_OPTIONS = ("resp-port", "http-port", "peer-port")
DEV_ATTEMPTS, DEV_START_LIMIT_S = 5, 120
# The shards of a `DevCluster` whose options do not name their number.
SHARDS = int(os.environ.get("TEST_SHARDS", "32"))


def quartet_binary() -> Path:
    """The binary under test. This makes QUARTET_BIN absolute, for programs in other directories."""
    if not (path := shutil.which(os.environ.get("QUARTET_BIN", ""))):
        sys.exit("QUARTET_BIN must name the quartet binary")
    os.environ["QUARTET_BIN"] = os.path.abspath(path)
    return Path(os.environ["QUARTET_BIN"])


@dataclass(eq=False)
class Node:
    """A data directory and the settings of its process, which a test may change between starts."""

    data: Path
    options: list[str] = field(default_factory=list)
    binary: Path = field(default_factory=quartet_binary)
    # For Redis clients, HTTP and peers.
    ports: Sequence[int] = field(default_factory=lambda: [free_port() for _ in range(3)])
    host: Host = Host(HOST)
    # Clients log in with its QUARTET_REQUIREPASS.
    environment: dict[str, str] = field(default_factory=dict)
    # A command that runs the binary, such as `taskset`.
    wrapper: Sequence[str] = ()
    # How clients verify the node, if it requires TLS.
    tls: ssl.SSLContext | None = None

    def __post_init__(self) -> None:
        self.name, self.log = self.data.name, self.data.with_suffix(".log")
        self.at, self.http_at, self.peer_at = (f"{self.host.address}:{port}" for port in self.ports)

    def command(self) -> list[object]:
        ports = (f"--{name}={port}" for name, port in zip(PORT_OPTIONS, self.ports, strict=True))
        return [*self.wrapper, self.binary, "start", f"--data={self.data}", f"--listen={self.host.address}", *ports, *self.options]

    def start(self, binary: Path | None = None, **environment: str) -> None:
        """Returns at once. Later starts keep the binary, but not these variables."""
        self.binary = binary or self.binary
        # The other hosts of a `Network` are all that can reach a node there.
        defaults = {} if self.host.address == HOST else {"QUARTET_ALLOW_OPEN": "true"}
        # All nodes share this machine, so a pause stops their clocks together.
        defaults["QUARTET_TRUST_CLOCK"] = "true"
        variables = os.environ | defaults | self.environment | environment
        self.process = self.host.inside(lambda: Process(self.command(), self.log, env=variables))

    def kill(self) -> None:
        if hasattr(self, "process"):
            self.process.end()

    def connect(self, database: int | None = None, user: str = "default") -> Connection:
        """A plain client, which has the default level and deadline."""
        connection = self.host.inside(lambda: Connection((self.host.address, self.ports[0]), self.tls))
        if password := self.environment.get("QUARTET_REQUIREPASS"):
            connection.require("AUTH", user, password)
        if database is not None:
            connection.require("SELECT", database)
        return connection

    def session(self, level: str = "linearizable", deadline_ms: int = DEADLINE_MS, database: int | None = None) -> Connection:
        """A client that has set its level and deadline."""
        connection = self.connect(database)
        connection.require("CONSISTENCY", level, "DEADLINE", deadline_ms)
        return connection

    def run(self, *commands: Command) -> Any:
        """`Connection.run` in a new session."""
        with self.session() as connection:
            return connection.run(*commands)

    def cli(self, *arguments: object, limit_s: float | None = 120) -> Completed:
        """Runs a subcommand of `quartet` against this node."""
        return self.host.inside(lambda: attempt(self.binary, *arguments, f"--at={self.at}", limit_s=limit_s, **self.environment))

    def get(self, path: str) -> str:
        self.process.running()
        password = self.environment.get("QUARTET_REQUIREPASS")
        login = {"Authorization": b"Basic " + base64.b64encode(f"default:{password}".encode())} if password else {}
        with closing(HTTPConnection(self.http_at)) as http:
            http.sock = self.host.inside(lambda: open_socket((http.host, http.port), self.tls))
            http.request("GET", path, headers=login)
            response = http.getresponse()
            if response.status != 200:
                raise ConnectionError(f"{self.name} returned {response.status} for {path}")
            return response.read().decode()

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.get("/admin/status")))

    def metric(self, name: str) -> float:
        """The sum over all labels."""
        values = re.findall(rf"^quartet_{name}(?:{{.*}})? (\S+)$", self.get("/metrics"), re.MULTILINE)
        expect(values, f"{self.name} has no metric quartet_{name}")
        return sum(map(float, values))

    def applied(self) -> dict[int, int]:
        """The applied index of each shard that this node has."""
        return {shard["shard"]: shard["local"]["applied"] for shard in self.status()["shards"] if shard["local"]}


class DevCluster(ExitStack):
    """`quartet dev`, which must stop cleanly when this is closed. `nodes` is from its `--json`."""

    def __init__(self, *options: object, parent: str | None = None, **environment: str) -> None:
        super().__init__()
        if "TEST_SHARDS" in os.environ and not any(str(option).startswith("--shards") for option in options):
            options = (*options, "--shards", SHARDS)
        # One of its ports may be taken. It then exits, or leaves out a standalone or Sentinel port.
        for _ in range(DEV_ATTEMPTS):
            with ExitStack() as stack:
                self.directory = scratch(stack, parent)
                self.data = self.directory / "data"
                command = [quartet_binary(), "dev", "--json", "--data", self.data, "--port", free_port(DEV_PORT_SPAN), *options]
                with (self.directory / "stdout").open("wb") as stdout:
                    process = Process(command, self.directory / "log", stdout=stdout, cwd=self.directory, env=os.environ | environment)
                self.nodes = self._announced_nodes(stack.enter_context(process))
                if self.nodes:
                    stack.callback(process.stop)
                    if all(node["standalone"] and node["sentinel"] for node in self.nodes):
                        self.push(stack.pop_all())
                        return
                failure = f"cannot start {process}"
        raise AssertionError(failure)

    def _announced_nodes(self, process: Process) -> list[dict[str, Any]]:
        stdout = self.directory / "stdout"
        eventually(lambda: process.poll() is not None or stdout.read_text().endswith("\n"), DEV_START_LIMIT_S)
        return list(json.loads(stdout.read_text() or "{}").get("nodes", []))

    def addresses(self, kind: str) -> list[Address]:
        """`kind` is `resp`, `http`, `standalone` or `sentinel`."""
        return [(host, int(port)) for host, port in (node[kind].rsplit(":", 1) for node in self.nodes)]

    def resp(self, node: int) -> Address:
        """Nodes count from 0, and the numbers wrap around."""
        return self.addresses("resp")[node % len(self.nodes)]

    def http(self, node: int) -> Address:
        return self.addresses("http")[node % len(self.nodes)]
