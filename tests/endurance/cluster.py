"""The processes of one case: a node on each host of a network."""

import binascii
import itertools
import signal
from contextlib import ExitStack
from pathlib import Path

from tests.lab import LIMIT_S, Cluster, Network, Node

from .cases import Case, Fault

SLOTS = 16384


def shard_tags(node: Node) -> list[str]:
    """A hash tag in each shard."""
    return [tag_in(it["first_slot"], it["last_slot"]) for it in node.status()["shards"]]


def tag_in(first_slot: int, last_slot: int) -> str:
    texts = map(str, itertools.count())
    return "{" + next(text for text in texts if first_slot <= binascii.crc_hqx(text.encode(), 0) % SLOTS <= last_slot) + "}"


class CaseCluster(Cluster):
    """`stack` kills the nodes and removes their network."""

    def __init__(self, stack: ExitStack, binary: Path, case: Case, parent: str | None = None) -> None:
        super().__init__(stack, parent, LIMIT_S)
        self.network = Network(stack, case.nodes, case.is_far, case.regions)
        for host in self.network.hosts:
            node = self.define(f"--cores={case.workers}", f"--memory-limit={case.memory_limit_bytes}", binary=binary, host=host)
            node.options += [f"--region={case.regions[host.number - 1]}"] if case.regions else []
            node.environment["QUARTET_CLUSTER_SECRET"] = "the secret of the endurance test"
        self.bootstrap()

    def sequencer(self) -> Node:
        """The leader of shard 0."""
        leader = self.nodes[0].status()["shards"][0]["leader"]
        return next(node for node in self.nodes if node.status()["node"] == leader)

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
