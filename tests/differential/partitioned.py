"""Nodes on loopback, the last of which a test can cut off and restart. It needs no root."""

import json
import os
import random
import re
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from resp import REPLY_TIMEOUT_S, Connection
from servers import SetupError, memory_directory

HOST = "127.0.0.1"
# Only a hang reaches these.
LIMIT_S, DEADLINE_MS = 600, 60_000


def wait_for(what: str, condition: Callable[[], object]) -> None:
    """An OSError counts as false, because a node that is starting does not listen yet."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with suppress(OSError):
            if condition():
                return
        time.sleep(0.2)
    raise SetupError(f"timed out waiting for {what}")


def free_ports(count: int) -> list[int]:
    """From TEST_PORTS=FIRST-LAST. The default lies below the ports of outgoing connections."""
    first, last = map(int, os.environ.get("TEST_PORTS", "12000-29999").split("-"))
    ports: set[int] = set()
    while len(ports) < count:
        with suppress(OSError), socket.create_server((HOST, port := random.randint(first, last))):
            ports.add(port)
    return list(ports)


class Node:
    def __init__(self, command: list[str], directory: Path, ports: list[int], ladders: Sequence[str]) -> None:
        self.resp_port, self.http_port, self.peer_port, *more = ports
        self.level_ports = dict(zip(ladders, more, strict=True))
        self.log = directory / f"{self.resp_port}.log"
        self.command = [*command, f"--data={directory / str(self.resp_port)}"]
        self.command += [f"--resp-port={self.resp_port}", f"--http-port={self.http_port}", f"--peer-port={self.peer_port}"]
        self.command += [f"--level-port={ladder}={port}" for ladder, port in self.level_ports.items()]
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def connect(self, level: str = "linearizable") -> Connection:
        connection = Connection((HOST, self.resp_port))
        connection.require("CONSISTENCY", level, "DEADLINE", DEADLINE_MS)
        return connection

    def get(self, path: str) -> str:
        if (code := self.process.poll()) is not None:
            raise SetupError(f"a node exited with {code}:\n{self.log.read_text()[-4000:]}")
        with closing(HTTPConnection(HOST, self.http_port, REPLY_TIMEOUT_S)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            if response.status != 200:
                raise ConnectionError(f"{path} returned {response.status}")
            return response.read().decode()

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.get("/admin/status")))

    def metric(self, name: str) -> float:
        """The sum over all labels."""
        values = re.findall(rf"^quartet_{name}(?:{{.*}})? (\S+)$", self.get("/metrics"), re.MULTILINE)
        if not values:
            raise SetupError(f"there is no metric quartet_{name}")
        return sum(map(float, values))

    def applied(self) -> dict[int, int]:
        """The applied index of each shard that this node has."""
        return {shard["shard"]: shard["local"]["applied"] for shard in self.status()["shards"] if shard["local"]}


class Cluster:
    def __init__(self, binary: str, nodes: list[Node]) -> None:
        self.binary, self.nodes = binary, nodes
        *self.majority, self.victim = nodes
        wait_for("all nodes to be ready", lambda: all(node.status()["ready"] for node in nodes))
        peer = f"{HOST}:{self.victim.peer_port}"
        self.victim_id = next(it["id"] for it in self.victim.status()["nodes"] if it["peer"] == peer)

    def fault(self, *arguments: str) -> None:
        at = ["--at", f"{HOST}:{self.victim.resp_port}", "--deadline", str(DEADLINE_MS)]
        subprocess.run([self.binary, "fault", *arguments, *at], check=True, stdout=subprocess.DEVNULL)

    def wait_for_protocol(self) -> None:
        """A new cluster can be ready before it has switched to its newest peer protocol."""

        def has_switched(node: Node) -> bool:
            status = node.status()
            return all(it["newest_protocol"] == status["protocol"] for it in status["nodes"])

        wait_for("the newest protocol", lambda: all(map(has_switched, self.nodes)))

    def isolate(self) -> None:
        """Returns at once. The cut survives a restart of the victim."""
        self.fault("isolate", str(self.victim_id))

    def delay(self, round_trip_ms: int) -> None:
        """Slows the victim's links until `heal`."""
        with closing(self.victim.connect()) as connection:
            for node in self.majority:
                connection.require("QUARTET", "FAULT", "DELAY", round_trip_ms // 2, self.victim_id, node.status()["node"])

    def wait_for_failover(self) -> None:
        def has_failed_over(node: Node) -> bool:
            return all(shard["leader"] not in (None, self.victim_id) for shard in node.status()["shards"])

        wait_for("the failover", lambda: all(map(has_failed_over, self.majority)))

    def wait_until_victim_notices(self) -> None:
        """Its strong writes then fail without being sent."""

        def has_noticed() -> bool:
            return not self.victim.metric("peer_heard") and all(it["leader"] is None for it in self.victim.status()["shards"])

        wait_for("the isolated node to notice", has_noticed)

    def heal(self) -> None:
        self.fault("heal")

    def restart_victim(self) -> None:
        self.victim.kill()
        self.victim.start()
        wait_for("the restart", self.victim.status)

    def converge(self) -> None:
        """Waits until no write is unresolved, and all nodes have applied all entries."""

        def is_resolved(node: Node) -> bool:
            status = node.status()
            return bool(status["ready"] and not status["undecided"])

        wait_for("all writes to be resolved", lambda: all(map(is_resolved, self.nodes)))
        goals = dict(sorted(pair for node in self.nodes for pair in node.applied().items()))
        wait_for(
            "all replicas to catch up",
            lambda: all(index >= goals[shard] for node in self.nodes for shard, index in node.applied().items()),
        )


@contextmanager
def start(binary: str, options: Sequence[str], ladders: Sequence[str] = (), regions: Sequence[str | None] = (None,) * 3) -> Iterator[Cluster]:
    """Starts a node for each of `regions`, with a level port for each of `ladders`. `options` are for `quartet start`."""
    count = len(regions)
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-partitioned-", dir=memory_directory())))
        all_ports = free_ports(count * (3 + len(ladders)))
        ports = [all_ports[number::count] for number in range(count)]
        join = ",".join(f"{HOST}:{own[2]}" for own in ports)
        command = [binary, "start", "--allow-faults", f"--bootstrap-expect={count}", f"--join={join}", *options]
        nodes = []
        for own, region in zip(ports, regions, strict=True):
            nodes.append(Node([*command, f"--region={region}"] if region else command, directory, own, ladders))
            stack.callback(nodes[-1].kill)
        yield Cluster(binary, nodes)
