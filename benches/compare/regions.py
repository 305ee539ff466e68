"""Latency, traffic and failover in the regions us, eu and ap, with leaders in us. Needs root.

The nodes and the network are those of `tests/endurance`. Clients run in their node's namespace.
"""

import itertools
import os
import random
import time
from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from statistics import median

from tests.endurance.cases import Case, Fault
from tests.endurance.cluster import CaseCluster, shard_tags
from tests.endurance.scenario import wait_until_stable
from tests.lab import MIB, Argv, Connection, Node, Reply, round_trip_ms, wait_for, words

from . import stores
from .measuring import pick, table

NAMES = ("us", "eu", "ap")
VALUE = "v" * 100
QUORUM_MS = round_trip_ms(0, 1)
WRITES_PER_S = 1000
# This rate keeps the heartbeats and the safe times of all shards going.
FEW_WRITES_PER_S = 10

# Measures the request with this number at a node, in milliseconds.
Sample = Callable[[Node, Connection, int], float]


def timed(connection: Connection, *commands: Argv) -> float:
    began = time.monotonic()
    require_success(connection.pipeline(commands))
    return 1000 * (time.monotonic() - began)


def require_success(replies: Sequence[Reply]) -> None:
    for reply in replies:
        if reply.is_error or reply.kind == "*-1":
            raise SystemExit(f"a request failed: {reply}")


class Regions:
    def __init__(self, options: Namespace, cluster: CaseCluster) -> None:
        self.options, self.cluster = options, cluster
        # One node of each region.
        self.entries = cluster.nodes[: len(NAMES)]
        self.voters_in(*NAMES)
        self.tags = shard_tags(self.entries[0])

    def voters_in(self, *names: str) -> None:
        settings = ("settings", "--voter-regions", ",".join(names), "--stable-reads=on", "--allow-unsafe")
        wait_for("the settings", lambda: self.entries[0].cli(*settings).returncode == 0)

        def is_placed() -> bool:
            status = self.entries[0].status()
            regions = {node["id"]: node["region"] for node in status["nodes"]}
            voters = {regions[node] for it in status["shards"] for node in it["replicas"] if node not in it["followers"]}
            return voters == set(names) and all(regions.get(it["leader"]) == names[0] and not it["next"] for it in status["shards"])

        wait_for("replicas and leaders to move", is_placed)
        wait_until_stable(self.cluster)
        wait_for("stable reads", lambda: all(node.status()["stable_reads"]["status"] == "on" for node in self.cluster.nodes))

    def key(self, name: str, number: int) -> str:
        return f"{self.tags[number % len(self.tags)]}{name}"

    def samples(self, node: Node, sample: Sample, count: int) -> list[float]:
        with node.connect() as connection:
            return sorted(sample(node, connection, number) for number in range(pick(self.options, count, 1)))

    def delivery(self, wait: Callable[[str], Argv], write: Callable[[str], Argv], name: Callable[[Node, int], str]) -> Sample:
        """The time from a write until a waiting client in the same region has it."""

        def sample(node: Node, waiter: Connection, number: int) -> float:
            with node.connect() as writer:
                waiter.send([wait(name(node, number))])
                time.sleep(1)
                began = time.monotonic()
                writer.send([write(name(node, number))])
                require_success([waiter.read()])
                return 1000 * (time.monotonic() - began)

        return sample

    def strong_set(self, node: Node, connection: Connection, number: int) -> float:
        return timed(connection, words("SET", self.key(node.name, number), VALUE))

    def latencies(self) -> Iterator[list[str | float]]:
        def row(name: str, target: str, sample: Sample, count: int = 15) -> list[str | float]:
            return [name, target, *(f"{median(self.samples(node, sample, count)):.0f}" for node in self.entries)]

        def own(kind: str) -> Callable[[Node, int], str]:
            return lambda node, number: self.key(f"{kind}:{node.name}", number)

        def watch(stream: str) -> Callable[[str], Argv]:
            return lambda key: words("XREAD", "BLOCK", 8000, "STREAMS", stream + key, "$")

        def get(_: Node, connection: Connection, number: int) -> float:
            return timed(connection, words("GET", self.key("old", number % 3)))

        def multi(node: Node, connection: Connection, number: int) -> float:
            increments = (words("INCR", self.key(f"counter:{node.name}", number + step)) for step in (0, 7))
            return timed(connection, words("MULTI"), *increments, words("EXEC"))

        def mget(_: Node, connection: Connection, number: int) -> float:
            return timed(connection, words("MGET", *(self.key("old", number + step) for step in range(3))))

        with self.entries[0].connect() as connection:
            timed(connection, *(words("SET", tag + "old", VALUE) for tag in self.tags))
        yield ["L, the round trip to the leaders", "", *(str(round_trip_ms(0, region)) for region in range(len(NAMES)))]
        yield from map(self.weak_sessions, ("eventual", "causal"))
        yield row("linearizable `GET`", "L", get)
        yield row("strong `SET`", f"L + {QUORUM_MS}", self.strong_set)
        yield row("a watch of one key", f"L + {QUORUM_MS}", self.delivery(watch("__change__:"), lambda key: words("SET", key, 1), own("watched")), 3)
        yield row("cross-shard `MULTI`", f"L + {2 * QUORUM_MS}", multi, 9)
        yield row("`MGET` of three shards", "", mget, 9)
        yield row("`RPUSH` until `BLPOP` returns", "", self.delivery(lambda key: words("BLPOP", key, 8), lambda key: words("RPUSH", key, 1), own("queue")), 3)
        yield row("a watch of a prefix", "", self.delivery(watch("__changes__:"), lambda key: words("SET", key + "/1", 1), lambda node, _: node.name), 3)
        yield row("`PUBLISH`", "0", lambda _node, connection, _number: timed(connection, words("PUBLISH", "news", 1)))

    def weak_sessions(self, level: str) -> list[str | float]:
        """One session in each region at the same time, on the same counters."""

        def sample(_: Node, connection: Connection, number: int) -> float:
            time.sleep(0.01)
            return timed(connection, words(f"{'INCR' if number % 2 else 'GET'}@{level}", f"counter:{random.randrange(100)}"))

        with ThreadPoolExecutor(len(self.entries)) as pool:
            columns = list(pool.map(partial(self.samples, sample=sample, count=500), self.entries))
        return [f"`GET` and `INCR` at `{level}`: median / p99", "0", *(f"{median(ms):.0f} / {ms[len(ms) * 99 // 100]:.0f}" for ms in columns)]

    def far_bytes_per_s(self, command: str, writes_per_s: int) -> float:
        """The traffic between regions while 20 clients in eu write, and until it has settled."""
        network, seconds = self.cluster.network, pick(self.options, 6, 1)
        with ExitStack() as stack:
            clients = [stack.enter_context(self.entries[1].connect()) for _ in range(20)]
            turns = list(itertools.islice(itertools.cycle(clients), seconds * writes_per_s))
            before, began = network.far_bytes(), time.monotonic()
            for number, client in enumerate(turns):
                time.sleep(max(0, began + number / writes_per_s - time.monotonic()))
                client.send([words(command, f"{command}:{number}", VALUE)])
            require_success([client.read() for client in turns])
            time.sleep(max(1, began + seconds + 2 - time.monotonic()))
            return float((network.far_bytes() - before) / (seconds + 2))

    def traffic(self) -> None:
        seconds = pick(self.options, 6, 1)
        light = self.far_bytes_per_s("SET", FEW_WRITES_PER_S)
        added = (self.far_bytes_per_s(command, WRITES_PER_S) - light for command in ("SET", "SET@eventual"))
        strong, weak = (rate * (seconds + 2) / seconds / (WRITES_PER_S - FEW_WRITES_PER_S) for rate in added)
        print(f"Between regions: {light / 1000:,.0f} kB/s with {FEW_WRITES_PER_S} writes a second.", end=" ")
        print(f"Each further `SET` of 100 bytes adds {strong:,.0f} bytes, or {weak:,.0f} at `eventual` ({weak / strong:.2f} ×).\n")

    def failover(self) -> None:
        """Cuts us off while a client there writes."""
        acknowledged = 0

        def write_until_failure() -> None:
            nonlocal acknowledged
            # A node without a quorum may close the connection.
            with self.entries[0].connect() as connection, suppress(ConnectionError):
                while not connection.call("SET", f"kept:{acknowledged}", 1).is_error:
                    acknowledged += 1

        def resume(tag: str) -> float:
            with self.entries[1].session("linearizable", 1000) as connection:
                wait_for("writes to resume", lambda: not connection.call("SET", tag, 1).is_error)
            return time.monotonic()

        with ThreadPoolExecutor(1 + len(self.tags)) as pool:
            writer = pool.submit(write_until_failure)
            time.sleep(3)
            self.cluster.network.isolate(*(host for host in self.cluster.network.hosts if host.region == 0))
            began = time.monotonic()
            took_s = max(pool.map(resume, self.tags)) - began
            writer.result()
        with self.entries[1].connect() as connection:
            kept = sum(reply.data == b"1" for reply in connection.pipeline([words("GET", f"kept:{number}") for number in range(acknowledged)]))
        print(f"After us is cut off, all shards accept writes in {took_s:.1f} s, and have {kept} of its {acknowledged} acknowledged ones.\n")
        self.cluster.network.isolate()
        if kept != acknowledged:
            raise SystemExit("acknowledged writes were lost")

    def local_quorum(self) -> None:
        self.voters_in(NAMES[0])
        print(f"With all voters in us, a strong `SET` there takes {median(self.samples(self.entries[0], self.strong_set, 31)):.0f} ms.\n")


def regions(options: Namespace) -> None:
    if os.geteuid() != 0:
        raise SystemExit("`regions` needs root, for network namespaces")
    for count in options.nodes:
        if count % len(NAMES) or count <= 0:
            raise SystemExit(f"`regions` needs a multiple of {len(NAMES)} nodes")
        with ExitStack() as stack:
            layout = NAMES * (count // len(NAMES))
            case = Case("regions", Fault.CUT_OFF, count, workers=1, is_far=True, regions=layout, memory_limit_bytes=1024 * MIB)
            measured = Regions(options, CaseCluster(stack, Path(options.quartet), case, stores.DATA_ROOT))
            table([f"{count} nodes, ms", "target", *NAMES], measured.latencies())
            measured.traffic()
            measured.failover()
            if count >= 3 * len(NAMES):
                measured.local_quorum()
