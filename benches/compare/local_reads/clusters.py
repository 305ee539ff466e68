"""The clusters of the benchmark, their setting, and plain clients at single nodes."""

from argparse import Namespace
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TypeVar

from tests.holders.leases import figures
from tests.lab import Cluster, Network, Node, wait_for

from .. import stores

T = TypeVar("T")

MODES = ("auto", "off")
NODES, SHARDS = 3, 32


@contextmanager
def on_loopback(options: Namespace, flags: str = "") -> Iterator[stores.Store]:
    with stores.quartet(options.quartet, flags=f"--cores 1 {flags}") as store:
        store.cluster.wait_for_newest_protocol()
        store.cluster.wait_for_balance()
        yield store


@contextmanager
def on_network(options: Namespace, shards: int, is_far: bool = False) -> Iterator[tuple[Cluster, Network]]:
    """A node in each of three zones with round trips of 1 ms, or in each of three regions."""
    with ExitStack() as stack:
        network, cluster = Network(stack, NODES, is_far, near_ms=1), Cluster(stack, stores.DATA_ROOT, limit_s=120)
        for host in network.hosts:
            secret = {"QUARTET_CLUSTER_SECRET": "the secret of the benchmark"}
            cluster.define("--cores=1", f"--shards={shards}", binary=Path(options.quartet), host=host, environment=secret)
        cluster.bootstrap()
        cluster.wait_for_newest_protocol()
        cluster.wait_for_balance()
        yield cluster, network


def switch(cluster: Cluster, mode: str) -> None:
    cluster.nodes[0].run(("QUARTET", "SETTINGS", "LOCAL-READS", mode))
    if mode == "off":
        wait_for("the leases to end", lambda: not any(figures(node)["leases"] for node in cluster.nodes))


def alternate(runs: int, variants: Sequence[str], measure: Callable[[str], T]) -> dict[str, list[T]]:
    """Every second run has the reverse order."""
    found: dict[str, list[T]] = {variant: [] for variant in variants}
    for run in range(runs):
        for variant in reversed(variants) if run % 2 else variants:
            found[variant].append(measure(variant))
    return found


def ratios(ours: Sequence[float], others: Sequence[float]) -> list[float]:
    return [one / other for one, other in zip(ours, others, strict=True)]


def client_at(node: Node, words: str) -> list[object]:
    """The command line of `quartet bench` as a client that knows only this node."""
    return [node.binary, "bench", "--store=redis", f"--at={node.at}", "--json", *words.split()]


def percent(share: float) -> str:
    return f"{100 * share:.2f} %"
