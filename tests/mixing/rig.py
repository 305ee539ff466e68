"""A cluster in one of several layouts, with a background load, and the requests that the tests send to it."""

import binascii
import itertools
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import NamedTuple, TypeVar

from tests.lab import DEADLINE_MS, Cluster, Node, Reply, Results, expect, repeating, start_cluster, wait_for, words

Item = TypeVar("Item")
Result = TypeVar("Result")

WEAK = ("causal", "eventual")
# One hash tag for each shard.
TAGS = "bcda"
LOAD_PAUSE_S = 0.1
CLIENTS = 64


class Layout(NamedTuple):
    """With regions, the last node has all shards and leads none."""

    regions: Sequence[str | None]
    round_trip_ms: int = 0

    @property
    def lacks_shards(self) -> bool:
        return len(self.regions) > 3 and not self.regions[-1]


LAYOUTS = {
    "three": Layout([None] * 3),
    "three-far": Layout(["office"] * 2 + ["shop"], round_trip_ms=150),
    "five": Layout([None] * 5),
    "five-near": Layout(["office"] * 4 + ["shop"]),
    "five-far": Layout(["office"] * 4 + ["shop"], round_trip_ms=150),
}


class Answer(NamedTuple):
    text: str
    node: int | None = None
    token: str = "new"


def text_of(reply: Reply) -> str:
    return "nil" if reply.is_nil else b" ".join(reply.leaves()).decode()


def ask(node: Node, level: str, key: str, command: str, token: str = "new", deadline_ms: int = DEADLINE_MS) -> Answer:
    """Sends one command on a new connection. An error has no node."""
    with node.connect() as connection:
        reply = connection.call("WITH", key, level, "AFTER", token, "DEADLINE", deadline_ms, "META", "LINE", "DO", *command.split())
    if reply.is_error:
        return Answer(text_of(reply))
    metadata = text_of(reply.items[1]).split()
    return Answer(text_of(reply.items[0]), int(metadata[2]), metadata[6])


class Rig:
    def __init__(self, results: Results, name: str, layout: Layout, cluster: Cluster, keys: int) -> None:
        self.name, self.layout, self.cluster, self.keys = name, layout, cluster, keys
        self.names = (f"key:{number}" for number in itertools.count())
        self.results = results

    def report(self, what: str, failures: Sequence[str], total: int) -> None:
        self.results.record(f"{self.name}: {what} ({total})", total and not failures, "\n  ".join([f"{len(failures)} failed", *failures[:2]]))

    def each(self, work: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
        with ThreadPoolExecutor(CLIENTS) as pool:
            return list(pool.map(work, items))

    def names_with_replica(self, is_local: bool) -> Iterator[str]:
        """New keys of which the last node has a replica, or has none."""
        shards = [it for it in self.cluster.victim.status()["shards"] if bool(it["local"]) == is_local]
        expect(shards, f"the last node has {'no' if is_local else 'every'} shard")
        ranges = [range(it["first_slot"], it["last_slot"] + 1) for it in shards]
        return filter(lambda name: any(binascii.crc_hqx(name.encode(), 0) % 16_384 in slots for slots in ranges), self.names)

    def set(self, setting: str, value: str) -> None:
        self.cluster.nodes[0].run(["QUARTET", "SETTINGS", setting, value])

    def isolate(self) -> None:
        self.cluster.isolate()
        self.cluster.wait_for_failover()
        victim = self.cluster.victim
        wait_for("the isolated node to notice", lambda: not victim.metric("peer_heard"))
        # That metric is the first worker's. It tells the others at its next tick, which nothing shows.
        time.sleep(1)

    def heal(self) -> None:
        self.cluster.heal()
        if self.layout.round_trip_ms:
            self.cluster.delay(self.layout.round_trip_ms)
        self.cluster.converge()

    def catch_up(self) -> None:
        """Waits until the causal requests of the last node see all strong writes, which a cut can hide."""
        mark, keys = next(self.names), [f"{{{tag}}}mark" for tag in TAGS]
        with self.cluster.nodes[0].session() as connection:
            connection.pipeline([words("SET", key, mark) for key in keys])
        wait_for("the cut", lambda: all(ask(self.cluster.victim, "causal", key, f"GET {key}").text == mark for key in keys))

    def write_in_background(self) -> Iterator[None]:
        """Strong writes keep the cluster from being quiet, in which case causal requests would wait for the cut."""
        with self.cluster.nodes[0].session() as connection:
            for tag in itertools.cycle(TAGS):
                connection.require("INCR", f"{{{tag}}}load")
                yield

    def place_leaders(self) -> None:
        def is_placed() -> bool:
            shards, site = self.cluster.victim.status()["shards"], self.cluster.victim_id
            return all(it["local"] and site in it["replicas"] and not it["next"] and it["leader"] not in (None, site) for it in shards)

        wait_for("the regions", lambda: all(it["region"] for it in self.cluster.nodes[0].status()["nodes"]))
        self.set("VOTER-REGIONS", ",".join(dict.fromkeys(filter(None, self.layout.regions))))
        wait_for("the replicas and leaders to move", is_placed)


@contextmanager
def start(results: Results, name: str, layout: Layout, keys: int) -> Iterator[Rig]:
    options = [f"--shards={len(TAGS)} --cores=2" + (f" --region={region}" if region else "") for region in layout.regions]
    with start_cluster(options) as cluster:
        rig = Rig(results, name, layout, cluster, keys)
        if layout.regions[-1]:
            rig.place_leaders()
        rig.heal()
        with repeating([rig.write_in_background], LOAD_PAUSE_S):
            yield rig
