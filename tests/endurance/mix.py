"""The workloads that run throughout every case. No two clients write the same key at a weak level."""

import itertools
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from tests.lab import Connection, Reply, words

from .client import Client
from .cluster import shard_tags
from .workload import Counters, Defect, Setting, Side, Values, Workload, read_all


def fields(reply: Reply) -> dict[bytes, bytes]:
    return {name.data: value.data for name, value in reply.pairs()}


class Jobs(Workload):
    """A job is a payload and an ID in a queue. A worker completes it with a cross-shard transaction."""

    name = "jobs"
    QUEUED, ACTIVE, DONE = "{jobs}:queued", "{jobs}:active", "{jobs}:done"

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.queued: dict[str, Client] = {}
        self.completed: set[str] = set()

    def step(self, client: Client, number: int) -> None:
        job = f"job:{client.node.name}:{number}"
        if client.call("SET", job, "p" * 500) and client.call("RPUSH", self.QUEUED, job):
            self.queued[job] = client
        taken = client.call("BLMOVE", self.QUEUED, self.ACTIVE, "LEFT", "RIGHT", 1)
        if taken and not taken.is_nil:
            job = taken.data.decode()
            moves = [words("LREM", self.ACTIVE, 1, job), words("RPUSH", self.DONE, job), words("DEL", job)]
            if client.pipeline([words("MULTI"), *moves, words("EXEC")])[-1]:
                self.completed.add(job)

    def verify(self, reader: Connection) -> Iterator[Defect]:
        lists = read_all(reader, [words("LRANGE", key, 0, -1) for key in (self.QUEUED, self.ACTIVE, self.DONE)])
        queued, active, done = (Counter(job.decode() for job in reply.leaves()) for reply in lists)
        payloads = read_all(reader, [words("EXISTS", job) for job in self.queued])
        for (job, client), payload in zip(self.queued.items(), payloads, strict=True):
            places = queued[job] + active[job] + done[job]
            if places != 1:
                yield Defect(client, "duplicated" if places else "lost", job, f"it is in the lists {places} times")
            elif job in self.completed and not done[job]:
                yield Defect(client, "lost", job, "its completion was acknowledged")
            elif int(payload.data) == done[job]:
                yield Defect(client, "torn", job, "it must have a payload exactly until it is done")


@dataclass
class Session:
    key: str
    # When its last acknowledged write was sent.
    renewed: float


class Sessions(Workload):
    """Sessions whose expiry is renewed for far longer than it lasts, and visitors whose sessions expire."""

    name = "sessions"
    PER_CLIENT = 3
    # A renewal that is acknowledged closer than this to the expiry may have come too late.
    MARGIN_S = 2

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.ttl_s = max(8, int(setting.outage_s / 4))
        self.tags = {client: shard_tags(client.node) for client in self.clients}
        self.active: dict[Client, dict[int, Session]] = {client: {} for client in self.clients}

    def step(self, client: Client, number: int) -> None:
        tags, active, place = self.tags[client], self.active[client], number % self.PER_CLIENT
        key = f"{self.name}:{tags[number % len(tags)]}:{client.node.name}:{number}"
        sent = time.monotonic()
        if place in active:
            self.renew(client, place, self.ttl_s)
            client.call("SET", key, "visitor", "EX", self.ttl_s)
        elif client.call("SET", key, "member", "EX", self.ttl_s):
            active[place] = Session(key, sent)

    def renew(self, client: Client, place: int, ttl_s: int) -> bool:
        session, sent = self.active[client][place], time.monotonic()
        reply = client.call("EXPIRE", session.key, ttl_s)
        if time.monotonic() > session.renewed + self.ttl_s - self.MARGIN_S:
            del self.active[client][place]
        elif reply:
            session.renewed = sent
        return reply is not None

    def finish(self, client: Client) -> None:
        for place in list(self.active[client]):
            if not self.renew(client, place, 24 * 3600):
                self.active[client].pop(place, None)
        super().finish(client)

    def verify(self, reader: Connection) -> Iterator[Defect]:
        owed = [(client, session.key) for client, active in self.active.items() for session in active.values()]
        if not owed:
            yield Defect(self.clients[0], "unchecked", self.name, "no session was renewed in time")
        for (client, key), reply in zip(owed, read_all(reader, [words("GET", key) for _, key in owed]), strict=True):
            if reply.data != b"member":
                yield Defect(client, "lost", key, "it was always renewed in time")


class WeakSessions(Sessions):
    name = "weak-sessions"
    level = "eventual"


class Carts(Workload):
    """Adds items to carts in many shards, and shows them."""

    name = "carts"
    level = "causal"
    interval_s = 0.1

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.tags = {client: shard_tags(client.node) for client in self.clients}
        self.items = Counters()

    def step(self, client: Client, number: int) -> None:
        tags = self.tags[client]
        cart, item = f"cart:{tags[number % len(tags)]}:{client.node.name}", f"item-{number % 5}"
        self.items.record(client, cart, item, client.call("HINCRBY", cart, item, 1))
        client.call("HGETALL", cart)

    def verify(self, reader: Connection) -> Iterator[Defect]:
        return self.items.verify(reader)


class Sales(Workload):
    """Records each sale under a new key, and counts it in any shard."""

    name = "sales"
    level = "eventual"

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.tags = {client: shard_tags(client.node) for client in self.clients}
        self.sales, self.totals = Values(), Counters()

    def step(self, client: Client, number: int) -> None:
        tags, total = self.tags[client], f"total:{client.node.name}:{number % 20}"
        self.sales.set(client, [f"sale:{tags[number % len(tags)]}:{client.node.name}:{number}"])
        self.totals.record(client, total, None, client.call("INCR", total))

    def verify(self, reader: Connection) -> Iterator[Defect]:
        return itertools.chain(self.sales.verify(reader), self.totals.verify(reader))


class RequestIds(Workload):
    """Increments with request IDs. Failed ones, and every second one, are sent again to a node of the majority."""

    name = "request-ids"
    INCREMENTS_PER_KEY = 100

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        others = {client: [node for node in setting.majority if node is not client.node] for client in self.clients}
        self.spares = {client: self.client_at(nodes[0]) for client, nodes in others.items()}
        self.prefixes = {client: f"{self.name}:{shard_tags(client.node)[0]}:{client.node.name}" for client in self.clients}
        self.counters = Counters()
        self.differences: list[Defect] = []

    def step(self, client: Client, number: int) -> None:
        key = f"{self.prefixes[client]}:{number // self.INCREMENTS_PER_KEY}"
        command = ("WITH", key, self.level, "ID", f"{self.name}-{client.node.name}:{number}", "DO", "INCR", key)
        first = client.call(*command)
        second = self.spares[client].call(*command) if first is None or number % 2 else None
        self.counters.record(client, key, None, first or second)
        if first and second and first != second and self.level == "linearizable":
            self.differences.append(Defect(client, "duplicated", key, f"one ID got the replies {first} and {second}"))

    def finish(self, client: Client) -> None:
        self.spares[client].close()
        super().finish(client)

    def verify(self, reader: Connection) -> Iterator[Defect]:
        return itertools.chain(self.differences, self.counters.verify(reader))


class WeakRequestIds(RequestIds):
    """The victim submits its attempts long after the majority has applied the retries."""

    name = "weak-request-ids"
    level = "eventual"
    sides = (Side.VICTIM,)
    interval_s = 0.05


class Orders(Workload):
    """Strong writes of new keys, which `Watch` follows."""

    name = "orders"

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.orders = Values()

    def step(self, client: Client, number: int) -> None:
        self.orders.set(client, [f"order:{client.node.name}:{number}"])

    def verify(self, reader: Connection) -> Iterator[Defect]:
        return self.orders.verify(reader)


class Watch(Workload):
    """Each watcher must get every acknowledged order once. A watcher at the victim would lose its position."""

    name = "watch"
    sides = (Side.MAJORITY,)
    STREAM = "__changes__:order:"
    READS_TO_CATCH_UP = 100

    def __init__(self, setting: Setting, orders: Orders) -> None:
        super().__init__(setting)
        self.orders = orders.orders
        start = fields(self.clients[0].connected().require("XINFO", "STREAM", self.STREAM))[b"last-generated-id"]
        self.positions = dict.fromkeys(self.clients, start)
        self.seen: dict[Client, Counter[str]] = defaultdict(Counter)

    def step(self, client: Client, number: int) -> None:
        self.read(client)

    def read(self, client: Client) -> bool:
        """Returns whether the watcher has caught up."""
        reply = client.call("XREAD", "BLOCK", 2000, "STREAMS", self.STREAM, self.positions[client])
        for stream in reply.items if reply else ():
            for position, change in (entry.items for entry in stream.items[1].items):
                self.positions[client] = position.data
                self.seen[client][fields(change)[b"key"].decode()] += 1
        return reply is not None and reply.is_nil

    def finish(self, client: Client) -> None:
        for _ in range(self.READS_TO_CATCH_UP):
            if self.read(client):
                break
        super().finish(client)

    def verify(self, reader: Connection) -> Iterator[Defect]:
        for client in self.clients:
            seen = self.seen[client]
            yield from (Defect(client, "missed", key) for key in self.orders.acknowledged if not seen[key])
            yield from (Defect(client, "duplicated", key) for key, count in seen.items() if count > 1)


class Hold(NamedTuple):
    """A time during which `client` certainly had the lock."""

    token: int
    begins: float
    ends: float
    client: Client


class Lock(Workload):
    """All clients compete for one lock. Holders must not overlap, and their fencing tokens must increase."""

    name = "lock"
    KEY = "lock"
    TTL_S = 5
    MARGIN_S = 1
    HOLD_S = 0.2
    interval_s = 0.5

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.holds: list[Hold] = []

    def step(self, client: Client, number: int) -> None:
        owner, sent = f"{client.node.name}:{number}", time.monotonic()
        take = ("SET", self.KEY, owner, "NX", "EX", self.TTL_S)
        reply = client.call("WITH", self.KEY, self.level, "META", "TEXT", "DO", *take)
        if reply is None or reply.items[0].is_nil:
            return
        begins = time.monotonic()
        time.sleep(self.HOLD_S)
        ends = min(time.monotonic(), sent + self.TTL_S - self.MARGIN_S)
        if begins < ends:
            self.holds.append(Hold(int(fields(reply.items[1])[b"version"]), begins, ends, client))
        client.call("DELIFEQ", self.KEY, owner)

    def verify(self, reader: Connection) -> Iterator[Defect]:
        if len(self.holds) < 2:
            yield Defect(self.clients[0], "unchecked", self.KEY, f"it was held {len(self.holds)} times")
        for earlier, later in itertools.pairwise(sorted(self.holds, key=lambda hold: hold.token)):
            if later.token == earlier.token or later.begins < earlier.ends:
                yield Defect(later.client, "shared", self.KEY, f"by the tokens {earlier.token} and {later.token}")


def mix(setting: Setting) -> list[Workload]:
    orders = Orders(setting)
    kinds = (Jobs, Sessions, WeakSessions, Carts, Sales, RequestIds, WeakRequestIds, Lock)
    return [orders, Watch(setting, orders), *(kind(setting) for kind in kinds)]
