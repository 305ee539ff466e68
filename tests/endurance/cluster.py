"""The processes of one case: a node on each host of a network."""

import binascii
import itertools
import json
import os
import re
import signal
import socket
import subprocess
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from cases import Case, Fault
from network import Host, Network
from resp import REPLY_TIMEOUT_S, Connection
from waiting import wait_until

RESP_PORT, HTTP_PORT, PEER_PORT = 7001, 7101, 7201
SLOTS = 16384


class Node:
    def __init__(self, host: Host, command: list[str], directory: Path) -> None:
        self.host = host
        self.name = f"node-{host.number}"
        self.command = [*command, f"--listen={host.address}", f"--data={directory / self.name}"]
        self.log = directory / f"{self.name}.log"
        environment = {**os.environ, "QUARTET_CLUSTER_SECRET": "the secret of the endurance test"}
        with self.log.open("ab") as log:
            self.process = self.host.inside(lambda: subprocess.Popen(self.command, stdout=log, stderr=log, env=environment))

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def connect(self) -> Connection:
        return self.host.inside(lambda: Connection((self.host.address, RESP_PORT)))

    def get(self, path: str) -> str:
        if (code := self.process.poll()) is not None:
            raise AssertionError(f"{self.name} exited with {code}")
        address = (self.host.address, HTTP_PORT)
        with closing(HTTPConnection(*address)) as connection:
            connection.sock = self.host.inside(lambda: socket.create_connection(address, REPLY_TIMEOUT_S))
            connection.request("GET", path)
            response = connection.getresponse()
            if response.status != 200:
                raise ConnectionError(f"{self.name} returned {response.status} for {path}")
            return response.read().decode()

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.get("/admin/status")))

    def metric(self, name: str) -> float:
        """The sum over all labels."""
        values = re.findall(rf"^quartet_{name}(?:{{.*}})? (\S+)$", self.get("/metrics"), re.MULTILINE)
        if not values:
            raise AssertionError(f"{self.name} has no metric quartet_{name}")
        return sum(map(float, values))

    def peak_resident_bytes(self) -> int:
        """The kernel's figure."""
        status = Path(f"/proc/{self.process.pid}/status").read_text() if self.process.poll() is None else ""
        found = re.search(r"VmHWM:\s*(\d+) kB", status)
        return 1024 * int(found[1]) if found else 0

    def applied(self) -> dict[int, int]:
        """The applied index of each replica on this node, by the first slot of its shard."""
        return {it["first_slot"]: it["local"]["applied"] for it in self.status()["shards"] if it["local"]}

    def tags(self) -> list[str]:
        """A hash tag in each shard."""
        return [tag_in(it["first_slot"], it["last_slot"]) for it in self.status()["shards"]]


def tag_in(first_slot: int, last_slot: int) -> str:
    texts = map(str, itertools.count())
    return "{" + next(text for text in texts if first_slot <= binascii.crc_hqx(text.encode(), 0) % SLOTS <= last_slot) + "}"


class Cluster:
    """`stack` kills the nodes and removes their network."""

    def __init__(self, stack: ExitStack, binary: Path, directory: Path, case: Case) -> None:
        self.binary = binary
        self.network = Network(stack, case.nodes, case.is_far, case.regions)
        options = {
            "resp-port": RESP_PORT,
            "http-port": HTTP_PORT,
            "peer-port": PEER_PORT,
            "join": ",".join(f"{host.address}:{PEER_PORT}" for host in self.network.hosts),
            "bootstrap-expect": case.nodes,
            "cores": case.workers,
            "memory-limit": case.memory_limit_bytes,
        }
        command = [str(binary), "start", *(f"--{name}={value}" for name, value in options.items())]
        self.nodes: list[Node] = []
        for host in self.network.hosts:
            flags = [f"--region={case.regions[host.number - 1]}"] if case.regions else []
            self.nodes.append(Node(host, command + flags, directory))
            stack.callback(self.nodes[-1].kill)

    def configure(self, *flags: str) -> None:
        """Runs `quartet settings` at the first node until it succeeds."""
        host = self.nodes[0].host
        command = [str(self.binary), "settings", *flags, f"--at={host.address}:{RESP_PORT}"]
        wait_until(f"the settings {flags}", lambda: host.inside(lambda: subprocess.run(command, capture_output=True, check=False)).returncode == 0)

    def sequencer(self) -> Node:
        """The leader of shard 0."""
        status = self.nodes[0].status()
        peer = next(it["peer"] for it in status["nodes"] if it["id"] == status["shards"][0]["leader"])
        return next(node for node in self.nodes if peer == f"{node.host.address}:{PEER_PORT}")

    def begin(self, fault: Fault, node: Node) -> None:
        match fault:
            case Fault.FROZEN:
                node.process.send_signal(signal.SIGSTOP)
            case Fault.CUT_OFF:
                self.network.isolate(node.host)

    def end(self, fault: Fault, node: Node) -> None:
        match fault:
            case Fault.FROZEN:
                node.process.send_signal(signal.SIGCONT)
            case Fault.CUT_OFF:
                self.network.isolate()
