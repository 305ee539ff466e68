"""The clusters and faults that the test runs."""

from dataclasses import dataclass
from enum import Enum

MIB = 1 << 20
REPLICAS = 3


class Fault(Enum):
    KILLED = "killed"
    FROZEN = "frozen"
    CUT_OFF = "cut off"


@dataclass(frozen=True)
class Case:
    """The last six fields are numbers of writes during the outage, in addition to the mix (`bursts.py`)."""

    name: str
    fault: Fault
    nodes: int
    workers: int
    is_far: bool = False
    has_shops: bool = False
    # The region of each node, and how many of the last nodes join after the bootstrap.
    regions: tuple[str, ...] = ()
    joiners: int = 0
    memory_limit_bytes: int = 32 * MIB
    deletions: int = 0
    cache_entries: int = 0
    backlog: int = 0
    hot_increments: int = 0
    late_attempts: int = 0
    renewals: int = 0

    def __str__(self) -> str:
        links = "far" if self.is_far else "near"
        limit = self.memory_limit_bytes // MIB
        victims = "every shop" if self.joiners else "one node"
        return f"{self.nodes} nodes, {self.workers} worker(s), {links} links, {limit} MiB, {victims} {self.fault.value}"


CASES = [
    Case("killed", Fault.KILLED, nodes=3, workers=1),
    Case("killed-five-far", Fault.KILLED, nodes=5, workers=2, is_far=True),
    Case("frozen-far", Fault.FROZEN, nodes=3, workers=2, is_far=True),
    Case("frozen-five", Fault.FROZEN, nodes=5, workers=1),
    Case("cut-off", Fault.CUT_OFF, nodes=3, workers=2, hot_increments=5_000, late_attempts=200, renewals=200),
    Case("cut-off-five-far", Fault.CUT_OFF, nodes=5, workers=1, is_far=True),
    Case("shop", Fault.CUT_OFF, nodes=3, workers=1, has_shops=True),
    Case("shop-two-workers", Fault.CUT_OFF, nodes=3, workers=2, has_shops=True),
    Case("backlog-far", Fault.CUT_OFF, nodes=3, workers=1, is_far=True, memory_limit_bytes=64 * MIB, backlog=20_000),
    Case("deletions", Fault.KILLED, nodes=3, workers=1, memory_limit_bytes=8 * MIB, deletions=40_000),
    Case("cache", Fault.CUT_OFF, nodes=3, workers=1, memory_limit_bytes=16 * MIB, cache_entries=40_000),
    Case("head-office", Fault.CUT_OFF, nodes=9, workers=1, is_far=True, regions=("office",) * 3 + tuple("abcdee"), joiners=6),
]
