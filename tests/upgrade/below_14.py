"""Clusters that have nodes of the previous release and of QUARTET_BIN before they reach protocol 14.

* The previous release opens two of the three data directories of release da7898c, so it stays at
  protocol 13. Upgrading either node must be enough to enable 14.
* A new cluster whose initial members run both releases must start at 14, and stay there.
"""

import argparse
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.lab import ROOT, Cluster, Command, Host, Node, Results, expect, output, run_suite

from .nodes import WAIT_LIMIT_S, parse_options

ARCHIVE = ROOT / "crates/cli/tests/stored/prepared-da7898c.tar.gz"
# The addresses of the cluster in that archive.
SUBNET = "127.77.1"
PORTS = (22_001, 22_101, 22_201)
# Keys of two prepared transactions in the archive, and the values that they must end with.
PREPARED = {"committed-log-part:41": b"old+new", "aborted-log-part:23": b"old"}


class FixedCluster(Cluster):
    """Nodes at the addresses that an archive has. They are numbered from 1, and not yet started."""

    def __init__(self, stack: ExitStack, binaries: Sequence[Path], *options: str, subnet: str = SUBNET) -> None:
        super().__init__(stack, limit_s=WAIT_LIMIT_S)
        for number, binary in enumerate(binaries, 1):
            self.define(*options, binary=binary, host=Host(f"{subnet}.{number}"), ports=PORTS)


def send(node: Node, *commands: Command) -> Any:
    """Sends the commands one by one, and returns the last reply. All must succeed."""
    with node.session(deadline_ms=20_000) as wire:
        return [wire.run(command) for command in commands][-1]


def check_commands(nodes: Sequence[Node]) -> None:
    for node in nodes:
        send(node, "HSETEX h FIELDS 1 f v", "MSETEX 2 a 1 b 1", "EVAL return(1) 2 a b", "XADD s * f v")


def upgrade_below_14(stack: ExitStack, old: Path, new: Path, upgraded: int) -> None:
    cluster = FixedCluster(stack, [old] * 3)
    output("tar", "-xzf", ARCHIVE, "-C", cluster.directory)
    *early, late = cluster.nodes
    for node in early:
        node.start()
    cluster.wait_for_protocol(13, *early)
    early[upgraded - 1].kill()
    early[upgraded - 1].start(new)
    cluster.wait_for_protocol(14, *early)
    check_commands(early)
    late.start()
    cluster.wait_for_protocol(14)
    for key, value in PREPARED.items():
        expect(send(late, f"GET {key}") == value, f"{key} has another value")


def bootstrap_mixed(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = FixedCluster(stack, [new, new, old], "--bootstrap-expect=3", "--shards=4", f"--join={SUBNET}.1:{PORTS[2]}")
    for node in cluster.nodes:
        node.start()
    cluster.wait_for_protocol(14)
    check_commands(cluster.nodes)
    for status in map(Node.status, cluster.nodes):
        expect(status["ready"] and status["protocol"] == 14, "the protocol has changed before the last node's upgrade")
    cluster.nodes[2].kill()
    cluster.nodes[2].start(new)
    cluster.wait_for_protocol(15)


def main(results: Results) -> None:
    options = parse_options(argparse.ArgumentParser(description=__doc__))
    for upgraded in (1, 2):
        with results.case(f"an upgrade of node {upgraded}"), ExitStack() as stack:
            upgrade_below_14(stack, options.old, options.new, upgraded)
    with results.case("a mixed bootstrap"), ExitStack() as stack:
        bootstrap_mixed(stack, options.old, options.new)


if __name__ == "__main__":
    run_suite(main)
