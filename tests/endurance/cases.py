"""The cases that need real processes. The simulator runs these and ten others (`sim --case`)."""

from dataclasses import dataclass
from enum import Enum

from tests.lab import MIB


class Fault(Enum):
    FROZEN = "frozen"
    CUT_OFF = "cut off"


@dataclass(frozen=True)
class Case:
    name: str
    fault: Fault
    nodes: int
    workers: int
    is_far: bool = False
    # The region of each node.
    regions: tuple[str, ...] = ()
    memory_limit_bytes: int = 32 * MIB
    # How many evictable keys are written during the outage, in addition to the mix.
    cache_entries: int = 0

    def __str__(self) -> str:
        links = "far" if self.is_far else "near"
        limit = self.memory_limit_bytes // MIB
        return f"{self.nodes} nodes, {self.workers} worker(s), {links} links, {limit} MiB, one node {self.fault.value}"


CASES = [
    # The sockets of a frozen process stay open, and their buffers fill up.
    Case("frozen-far", Fault.FROZEN, nodes=3, workers=2, is_far=True),
    # The data stays at its limit, so resident memory is closest to its bound.
    Case("cache", Fault.CUT_OFF, nodes=3, workers=1, memory_limit_bytes=16 * MIB, cache_entries=40_000),
]
