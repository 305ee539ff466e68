#!/usr/bin/env python3
"""Clusters that have nodes of the previous release and of QUARTET_BIN before they reach protocol 14.

* The previous release opens two of the three data directories of release da7898c, so it stays at
  protocol 13. Upgrading either node must be enough to enable 14.
* A new cluster whose initial members run both releases must start at 14, and stay there.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "clients"))

from load import expect
from nodes import ROOT, build_release
from run import PREVIOUS_RELEASE, wait_until
from wire import Error, Wire

ARCHIVE = ROOT / "crates/cli/tests/stored/prepared-da7898c.tar.gz"
# The addresses of the cluster in that archive.
SUBNET = "127.77.1"
PORT = 22_001
# Keys of two prepared transactions in the archive, and the values that they must end with.
PREPARED = {"committed-log-part:41": b"old+new", "aborted-log-part:23": b"old"}


class Cluster(ExitStack):
    """Nodes that are numbered from 1, with their data in a temporary directory."""

    def __init__(self, *options: str, subnet: str = SUBNET) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="quartet-mixed-")))
        self.options = options
        self.subnet = subnet
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, node: int, binary: Path) -> None:
        self.kill(node)
        command = [str(binary), "start", "--data", str(self.directory / f"node-{node}"), *self.options]
        command += f"--listen {self.subnet}.{node} --resp-port {PORT}".split()
        command += f"--http-port {PORT + 100} --peer-port {PORT + 200}".split()
        with (self.directory / f"{node}.log").open("ab") as log:
            self.processes[node] = subprocess.Popen(command, stdout=log, stderr=log)
        self.callback(self.kill, node)

    def kill(self, node: int) -> None:
        if process := self.processes.pop(node, None):
            process.kill()
            process.wait()

    def has_protocol(self, version: int) -> bool:
        """Whether all running nodes are ready and use this version."""
        with suppress(ConnectionError, EOFError):
            replies = [self.call(node, "QUARTET STATUS") for node in self.processes]
            statuses = [json.loads(reply) for reply in replies if isinstance(reply, bytes)]
            return [(it["ready"], it["protocol"]) for it in statuses] == [(True, version)] * len(replies)
        return False

    def wait_for_protocol(self, version: int) -> None:
        wait_until(f"protocol {version}", lambda: self.has_protocol(version))

    def check_commands(self) -> None:
        for node in self.processes:
            for line in ["HSETEX h FIELDS 1 f v", "MSETEX 2 a 1 b 1", "EVAL return(1) 2 a b", "XADD s * f v"]:
                reply = self.call(node, line)
                expect(not isinstance(reply, Error), f"node {node}, {line}: {reply}")

    def call(self, node: int, line: str) -> object:
        with Wire((f"{self.subnet}.{node}", PORT)) as wire:
            wire.send("CONSISTENCY", "linearizable", "DEADLINE", "20000")
            reply = wire.reply()
            return reply if isinstance(reply, Error) else wire.do(*line.split())


def upgrade_below_14(old: Path, new: Path, upgraded: int) -> None:
    with Cluster() as cluster:
        subprocess.run(["tar", "-xzf", ARCHIVE, "-C", cluster.directory], check=True)
        cluster.start(1, old)
        cluster.start(2, old)
        cluster.wait_for_protocol(13)
        cluster.start(upgraded, new)
        cluster.wait_for_protocol(14)
        cluster.check_commands()
        cluster.start(3, old)
        cluster.wait_for_protocol(14)
        for key, value in PREPARED.items():
            expect(cluster.call(3, f"GET {key}") == value, f"{key} has another value")


def bootstrap_mixed(old: Path, new: Path) -> None:
    with Cluster("--bootstrap-expect", "3", "--shards", "4", "--join", f"{SUBNET}.1:{PORT + 200}") as cluster:
        for node, binary in enumerate([new, new, old], start=1):
            cluster.start(node, binary)
        cluster.wait_for_protocol(14)
        cluster.check_commands()
        expect(cluster.has_protocol(14), "the protocol has changed before the last node's upgrade")
        cluster.start(3, new)
        cluster.wait_for_protocol(15)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--old", type=Path, help=f"default: a build of commit {PREVIOUS_RELEASE}")
    options = parser.parse_args()
    new = Path(os.environ.get("QUARTET_BIN", "")).resolve()
    if not new.is_file():
        parser.error("QUARTET_BIN must name the quartet binary")
    old = (options.old or build_release(PREVIOUS_RELEASE)).resolve()
    upgrade_below_14(old, new, upgraded=1)
    upgrade_below_14(old, new, upgraded=2)
    bootstrap_mixed(old, new)
    print("3 passed, 0 failed, 0 skipped")


if __name__ == "__main__":
    main()
