"""What the nodes report about their read leases."""

from collections.abc import Iterable
from typing import Any, NamedTuple

from tests.lab import Node


class Reads(NamedTuple):
    """The linearizable reads of shards that a node follows."""

    served: int
    forwarded: int

    @property
    def total(self) -> int:
        return self.served + self.forwarded

    @property
    def local_share(self) -> float:
        return self.served / max(self.total, 1)

    def since(self, earlier: "Reads") -> "Reads":
        return Reads(self.served - earlier.served, self.forwarded - earlier.forwarded)


def figures(node: Node) -> dict[str, Any]:
    return dict(node.status()["local_reads"])


def reads_at(nodes: Iterable[Node]) -> Reads:
    found = [figures(node) for node in nodes]
    return Reads(sum(it["served"] for it in found), sum(sum(it["forwarded"].values()) for it in found))


def askers(leaders: Iterable[Node]) -> set[int]:
    """The nodes that have ever asked one of these for a lease."""
    return {holder["node"] for node in leaders for holder in figures(node)["holders"]}


def is_refused(leaders: Iterable[Node], holder_id: int) -> bool:
    return any(it["refused_ms"] for node in leaders for it in figures(node)["holders"] if it["node"] == holder_id)


def waited_s(leaders: Iterable[Node], holder_id: int) -> float:
    """For how long the commits of these nodes have waited for a holder, summed over the shards."""
    return float(sum(it["waited_us"] for node in leaders for it in figures(node)["holders"] if it["node"] == holder_id) / 1e6)
