"""Three nodes with TLS and users. Each has its own small file system, which needs root."""

import json
import os
import ssl
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from resp import Address, Connection, Reply
from waiting import LIMIT_S, wait_until

HOST = "127.0.0.1"
PASSWORD = "the password of all test users"
DISK_BYTES = 2 << 30
MEMORY_LIMIT_BYTES = 32 << 20
# This allows about 230 clients.
OPEN_FILES = 512
USERS = {
    "prometheus": "+quartet|status",
    "exporter": "+ping +info +config|get +client|setname +cluster|info +slowlog|get +slowlog|len "
    "+latency|latest +latency|histogram",
    "shop": "~shop:* +@all -@dangerous",
}


class TlsConnection(Connection):
    def __init__(self, address: Address, tls: ssl.SSLContext) -> None:
        super().__init__(address)
        self.reader.close()
        self.socket = tls.wrap_socket(self.socket, server_hostname=HOST)
        self.reader = self.socket.makefile("rb")


class Node:
    """Uses three ports: for Redis clients, HTTP and peers."""

    def __init__(self, cluster: "Cluster", index: int) -> None:
        self.cluster = cluster
        self.port = cluster.first_port + 3 * index
        self.address = f"{HOST}:{self.port}"
        self.instance = f"{HOST}:{self.port + 1}"
        self.disk = cluster.directory / f"disk-{self.port}"
        self.log = cluster.directory / f"node-{self.port}.log"
        self.disk.mkdir()
        mount = ["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", str(self.disk)]
        subprocess.run(mount, check=True)
        self.audit_log = cluster.directory / f"audit-{index}.log"
        cluster.stack.callback(lambda: subprocess.run(["umount", "--lazy", self.disk], check=True))
        self.start()
        cluster.stack.callback(self.kill)

    def start(self, **environment: str) -> None:
        cluster = self.cluster
        options = {
            "data": self.disk / "data",
            "listen": HOST,
            "resp-port": self.port,
            "http-port": self.port + 1,
            "peer-port": self.port + 2,
            "bootstrap-expect": 3,
            "join": ",".join(f"{HOST}:{cluster.first_port + 3 * it + 2}" for it in range(3)),
            "shards": 8,
            "memory-limit": MEMORY_LIMIT_BYTES,
            "tls-cert": cluster.directory / "tls/node.crt",
            "tls-key": cluster.directory / "tls/node.key",
        }
        command = ["prlimit", f"--nofile={OPEN_FILES}", str(cluster.binary), "start", "--allow-faults"]
        command += [f"--audit-log={self.audit_log}"]
        command += [f"--{name}={value}" for name, value in options.items()]
        environment = {**cluster.environment, **environment}
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def stop(self) -> None:
        self.process.terminate()
        if code := self.process.wait(LIMIT_S):
            raise AssertionError(f"{self.address} exited with {code} after SIGTERM")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def connect(self, user: str = "default") -> Connection:
        connection = TlsConnection((HOST, self.port), self.cluster.tls)
        connection.require("AUTH", user, PASSWORD)
        return connection

    def require(self, *words: bytes | str | int) -> Reply:
        with closing(self.connect()) as connection:
            return connection.require(*words)

    def status(self) -> dict[str, Any]:
        if (code := self.process.poll()) is not None:
            raise AssertionError(f"{self.address} exited with {code}")
        return dict(json.loads(self.require("QUARTET", "STATUS").data))


class Cluster:
    """Uses nine ports from `first_port` upward. `stack` kills the nodes and unmounts their disks."""

    def __init__(self, stack: ExitStack, binary: Path, directory: Path, first_port: int) -> None:
        self.stack, self.binary, self.directory = stack, binary, directory
        self.first_port = first_port
        self.environment = {
            **os.environ,
            "QUARTET_REQUIREPASS": PASSWORD,
            "QUARTET_CLUSTER_SECRET": "the secret of the monitoring test",
        }
        self.ca = directory / "tls/ca.crt"
        self.run("certs", self.ca.parent, "--host", HOST)
        self.tls = ssl.create_default_context(cafile=self.ca)
        self.nodes = [Node(self, index) for index in range(3)]
        self.wait_until_ready()
        for user, rules in USERS.items():
            self.change("ACL", "SETUSER", user, "on", f">{PASSWORD}", *rules.split())

    def run(self, *arguments: str | Path) -> None:
        """Runs a `quartet` command, and raises an OSError if it fails."""
        command = [self.binary, *arguments]
        done = subprocess.run(command, env=self.environment, capture_output=True, timeout=LIMIT_S)
        if done.returncode:
            raise ChildProcessError(f"{command} failed: {done.stderr.decode()}")

    def change(self, *words: bytes | str | int) -> None:
        """Repeats an idempotent command until it succeeds."""
        wait_until(f"{words[0]!r} to succeed", lambda: self.nodes[0].require(*words))

    def back_up(self) -> None:
        target = ["--at", self.nodes[0].address, "--cacert", str(self.ca)]
        self.run("backup", self.directory / "backups", "--keep", "1", *target)

    def wait_until_ready(self) -> None:
        wait_until("all nodes to be ready", lambda: all(it.status()["ready"] for it in self.nodes))
