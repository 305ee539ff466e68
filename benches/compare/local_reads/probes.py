"""A steady load that gives every node its leases, and writers that time the effect of a fault."""

import itertools
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import NamedTuple

from tests.endurance.cluster import shard_tags
from tests.holders.leases import figures
from tests.lab import Cluster, Node, Process, repeating, wait_for

from .clusters import client_at

# Each shard then has about four reads at each node for one write.
READS_PER_S, WRITE_INTERVAL_S = 1600, 0.008


class Write(NamedTuple):
    """From the first attempt until the acknowledgement."""

    began_s: float
    took_s: float


class Writer:
    """Writes through a node to one of these shards after the other."""

    def __init__(self, node: Node, tags: Sequence[str]) -> None:
        self._node, self._tags = node, tags
        self._writes: list[Write] = []

    def steps(self) -> Iterator[None]:
        with self._node.connect() as connection:
            for tag in itertools.cycle(self._tags):
                began_s = time.monotonic()
                wait_for("a write", partial(lambda key: not connection.call("SET", key, 1).is_error, tag), pause_s=0.005, ignoring=())
                self._writes.append(Write(began_s, time.monotonic() - began_s))
                yield

    def times_ms(self, first_s: float, last_s: float) -> list[float]:
        """Of the writes that were in progress between these times."""
        return [1000 * it.took_s for it in self._writes if first_s <= it.began_s + it.took_s and it.began_s <= last_s]


class Writers(NamedTuple):
    # One at each other node, for the shards that it leads.
    others: list[Writer]
    # For the victim's shards, at another node.
    victim: Writer


def led_tags(node: Node) -> list[str]:
    status = node.status()
    return [tag for tag, shard in zip(shard_tags(node), status["shards"], strict=True) if shard["leader"] == status["node"]]


@contextmanager
def probed(cluster: Cluster, victim: Node, mode: str, is_only_holder: bool = False) -> Iterator[Writers]:
    """With `auto`, the block begins when the victim holds a lease for every shard that it follows."""
    others = [node for node in cluster.nodes if node is not victim]
    writers = Writers([Writer(node, led_tags(node)) for node in others], Writer(others[0], led_tags(victim)))
    followed = sum(len(led_tags(node)) for node in others)
    with ExitStack() as stack:
        readers = []
        for node in [victim] if is_only_holder else cluster.nodes:
            command = client_at(node, f"--load get --no-fill --rate {READS_PER_S} --for 600s")
            readers.append(stack.enter_context(node.host.inside(partial(Process, command, cluster.directory / "readers.log"))))
        stack.enter_context(repeating([it.steps for it in (*writers.others, writers.victim)], WRITE_INTERVAL_S))
        time.sleep(0.7)
        for reader in readers:
            reader.running()
        wait_for("the victim's leases", lambda: figures(victim)["leases"] == (followed if mode == "auto" else 0))
        yield writers
