"""Workloads that some cases add during the outage. Each has a fixed number of writes.

They are spread over the outage, and prolong it if necessary. So a short run reaches the same limits.
"""

from collections.abc import Iterable

from client import Client
from resp import Connection, words
from workload import Counters, Defect, Setting, Side, Values, Workload, read_all

WRITES_PER_STEP = 100


class Burst(Workload):
    """Has one client."""

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting)
        del self.clients[1:]
        self.steps = writes // WRITES_PER_STEP
        self.interval_s = setting.outage_s / self.steps

    def keys(self, number: int) -> list[str]:
        return [f"{self.name}:{number}:{write}" for write in range(WRITES_PER_STEP)]


class Deletions(Burst):
    """Creates and deletes keys. The data does not grow, but the absent node has not seen the deletions."""

    name = "deletions"
    sides = (Side.MAJORITY,)

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting, writes)
        self.deleted: list[str] = []

    def step(self, client: Client, number: int) -> None:
        created = client.pipeline([words("SET", key, 1) for key in self.keys(number)])
        keys = [key for key, reply in zip(self.keys(number), created, strict=True) if reply]
        deleted = client.pipeline([words("DEL", key) for key in keys])
        self.deleted += [key for key, reply in zip(keys, deleted, strict=True) if reply]

    def verify(self, reader: Connection) -> Iterable[Defect]:
        replies = read_all(reader, [words("GET", key) for key in self.deleted])
        return [Defect(self.clients[0], "revived", key) for key, it in zip(self.deleted, replies, strict=True) if not it.is_nil]


class Cache(Burst):
    """Writes evictable keys far beyond the memory limit."""

    name = "cache"
    sides = (Side.MAJORITY,)

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting, writes)
        policy = ("maxmemory-prefixes", f"{self.name}:", "maxmemory-policy", "allkeys-lru")
        self.clients[0].connected().require("CONFIG", "SET", *policy)

    def step(self, client: Client, number: int) -> None:
        client.pipeline([words("SET", key, "c" * 1000) for key in self.keys(number)])

    def verify(self, reader: Connection) -> Iterable[Defect]:
        if not sum(node.metric("evicted_keys_total") for node in self.setting.majority):
            yield Defect(self.clients[0], "unchecked", self.name, "no key was evicted")


class Backlog(Burst):
    """Weak writes of new keys at the isolated node."""

    name = "backlog"
    level = "eventual"
    sides = (Side.VICTIM,)

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting, writes)
        self.values = Values()

    def step(self, client: Client, number: int) -> None:
        self.values.set(client, self.keys(number))

    def verify(self, reader: Connection) -> Iterable[Defect]:
        return self.values.verify(reader)


class HotCounter(Burst):
    """Weak increments of one key at the isolated node."""

    name = "hot-counter"
    level = "eventual"
    sides = (Side.VICTIM,)

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting, writes)
        self.counters = Counters()

    def step(self, client: Client, number: int) -> None:
        for reply in client.pipeline([words("INCR", self.name)] * WRITES_PER_STEP):
            self.counters.record(client, self.name, None, reply)

    def verify(self, reader: Connection) -> Iterable[Defect]:
        return self.counters.verify(reader)


class LateAttempts(Burst):
    """Weak increments with request IDs at the isolated node. Each is also sent to the majority."""

    name = "late-attempts"
    level = "eventual"
    sides = (Side.VICTIM,)

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting, writes)
        self.spare = self.client_at(setting.majority[0])
        self.counters = Counters()

    def step(self, client: Client, number: int) -> None:
        ids = [f"{self.name}:{(number - 1) * WRITES_PER_STEP + write + 1}" for write in range(WRITES_PER_STEP)]
        commands = [words("WITH", self.name, self.level, "ID", it, "DO", "INCR", self.name) for it in ids]
        for first, second in zip(client.pipeline(commands), self.spare.pipeline(commands), strict=True):
            self.counters.record(client, self.name, None, first or second)

    def finish(self, client: Client) -> None:
        self.spare.close()
        super().finish(client)

    def verify(self, reader: Connection) -> Iterable[Defect]:
        return self.counters.verify(reader)


class Renewals(Burst):
    """Keys that the isolated node creates with an expiry within the outage, and renews at once."""

    name = "renewals"
    level = "eventual"
    sides = (Side.VICTIM,)

    def __init__(self, setting: Setting, writes: int) -> None:
        super().__init__(setting, writes)
        self.renewed: list[str] = []

    def step(self, client: Client, number: int) -> None:
        for key in self.keys(number):
            created, renewed = client.pipeline([words("SET", key, 1, "EX", 2), words("EXPIRE", key, 24 * 3600)])
            if created and renewed and renewed.data == b"1":
                self.renewed.append(key)

    def verify(self, reader: Connection) -> Iterable[Defect]:
        replies = read_all(reader, [words("GET", key) for key in self.renewed])
        return [Defect(self.clients[0], "lost", key) for key, it in zip(self.renewed, replies, strict=True) if it.is_nil]


def bursts(setting: Setting) -> list[Workload]:
    case = setting.case
    kinds = (
        (Deletions, case.deletions),
        (Cache, case.cache_entries),
        (Backlog, case.backlog),
        (HotCounter, case.hot_increments),
        (LateAttempts, case.late_attempts),
        (Renewals, case.renewals),
    )
    return [kind(setting, writes) for kind, writes in kinds if writes]
