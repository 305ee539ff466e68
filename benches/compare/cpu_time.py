"""The CPU time that the nodes of a store use in an interval: their sum, and that of the busiest one.

The sum is the cost of a load. The busiest node bounds the rate of a cluster on separate machines.
It is the one that has used the most in that interval, whatever it used before. A node's time is
that of all its threads, without its child processes. No node may restart between two readings.
"""

from collections.abc import Iterable
from statistics import median
from typing import NamedTuple

from tests.lab import Process


class CpuTime(NamedTuple):
    """In seconds, unless it has been scaled."""

    total: float
    busiest: float

    def scaled(self, factor: float) -> "CpuTime":
        return CpuTime(factor * self.total, factor * self.busiest)

    def us_per(self, operations: float) -> "CpuTime":
        """The µs for one operation. A run that has completed none counts as one."""
        return self.scaled(1e6 / max(operations, 1))


def median_cpu(runs: Iterable[CpuTime]) -> CpuTime:
    """The median of each figure, so the two may come from different runs."""
    return CpuTime(*map(median, zip(*runs, strict=True)))


class CpuReading:
    """The CPU clock of each process at the moment of this object's creation."""

    def __init__(self, processes: Iterable[Process]) -> None:
        self._clocks_s = {process: process.cpu_s() for process in processes}

    def until(self, later: "CpuReading") -> CpuTime:
        used_s = [later._clocks_s[process] - clock_s for process, clock_s in self._clocks_s.items()]
        return CpuTime(sum(used_s), max(used_s))

    def until_now(self) -> CpuTime:
        return self.until(CpuReading(self._clocks_s))
