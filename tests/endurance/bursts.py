"""The load that a case can add during the outage.

Its writes are spread over the outage, and prolong it if necessary. So a short run reaches the same limits.
"""

from collections.abc import Iterable

from tests.lab import Connection, words

from .client import Client
from .workload import Defect, Setting, Side, Workload

WRITES_PER_STEP = 100


class Cache(Workload):
    """One client writes evictable keys far beyond the memory limit."""

    name = "cache"
    sides = (Side.MAJORITY,)

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        del self.clients[1:]
        self.steps = setting.case.cache_entries // WRITES_PER_STEP
        self.interval_s = setting.outage_s / self.steps
        policy = ("maxmemory-prefixes", f"{self.name}:", "maxmemory-policy", "allkeys-lru")
        self.clients[0].connected().require("CONFIG", "SET", *policy)

    def step(self, client: Client, number: int) -> None:
        client.pipeline([words("SET", f"{self.name}:{number}:{write}", "c" * 1000) for write in range(WRITES_PER_STEP)])

    def verify(self, reader: Connection) -> Iterable[Defect]:
        if not sum(node.metric("evicted_keys_total") for node in self.setting.majority):
            yield Defect(self.clients[0], "unchecked", self.name, "no key was evicted")


def bursts(setting: Setting) -> list[Workload]:
    return [Cache(setting)] if setting.case.cache_entries else []
