"""Three nodes with TLS and users. Each has its own small file system, which needs root."""

import ssl
from contextlib import ExitStack
from pathlib import Path

from tests.lab import HOST, LIMIT_S, Cluster, Node, output, quartet_binary, wait_for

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


def audit_log(node: Node) -> Path:
    return node.log.with_suffix(".audit")


class MonitoredCluster(Cluster):
    """The parent of each data directory is a mount point."""

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack, limit_s=LIMIT_S)
        files = self.directory / "tls"
        output(quartet_binary(), "certs", files, "--host", HOST)
        self.ca = files / "ca.crt"
        options = ["--allow-faults", "--shards=8", f"--memory-limit={MEMORY_LIMIT_BYTES}"]
        options += [f"--tls-cert={files}/node.crt", f"--tls-key={files}/node.key"]
        for number in range(3):
            disk = self.directory / f"disk-{number}"
            disk.mkdir()
            output("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", disk)
            stack.callback(output, "umount", "--lazy", disk)
            node = self.define(*options, wrapper=["prlimit", f"--nofile={OPEN_FILES}"], tls=ssl.create_default_context(cafile=self.ca))
            node.data = disk / "data"
            node.options.append(f"--audit-log={audit_log(node)}")
            node.environment = {"QUARTET_REQUIREPASS": PASSWORD, "QUARTET_CLUSTER_SECRET": "the secret of the monitoring test"}
        self.bootstrap()
        for user, rules in USERS.items():
            self.change("ACL", "SETUSER", user, "on", f">{PASSWORD}", *rules.split())

    def change(self, *words: object) -> None:
        """Repeats an idempotent command until it succeeds."""
        wait_for(f"{words[0]!r} to succeed", lambda: self.nodes[0].run(words) is not None)

    def back_up(self) -> None:
        self.nodes[0].cli("backup", self.directory / "backups", "--keep", 1, "--cacert", self.ca)
