"""How long writes pause during partial network partitions, for Quartet and etcd. Needs root.

Five nodes run in network namespaces, with one writer pinned to each. A broken link drops packets
silently. The result is the longest gap of any writer whose node is still connected to a majority.
"""

import os
import shlex
import shutil
import sys
import time
from argparse import Namespace
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import permutations, product
from pathlib import Path

from tests.lab import Cluster, Host, Network, Process, scratch

from . import stores
from .measuring import bench_command, pick, report, table

SHAPES = ["quorum-loss", "constrained", "chained", "bridge", "ring", "one-way", "isolate", "flapping"]
NODES = range(1, 6)
SECRET = "links"
FLAP_S = 0.25


def partitions(options: Namespace) -> None:
    if os.geteuid() != 0 or not shutil.which("ip"):
        raise SystemExit("`partitions` needs root and iproute2, for network namespaces")
    names = ["Quartet", *["etcd"] * bool(shutil.which("etcd"))]
    rows = []
    with ExitStack() as stack:
        # The writers are on a further host, whose links never break.
        network = Network(stack, len(NODES) + 1, is_far=False)
        for shape, name in product(options.shapes, names):
            print(f"{shape}: {name}", file=sys.stderr)
            runs = [network.hosts[-1].inside(partial(measure, options, network, shape, name)) for _ in range(options.runs)]
            gaps = ", ".join(f"{gap_ms:,.0f}" for gap_ms, _ in runs)
            rows.append([shape, name, gaps, str(sum(lost for _, lost in runs))])
    table(["partition", "store", "longest gap of each run, ms", "writes lost"], rows)


def measure(options: Namespace, network: Network, shape: str, name: str) -> tuple[float, int]:
    """Returns the longest gap in milliseconds, and the number of lost or changed writes."""
    before_s, partition_s, after_s = pick(options, (3, 10, 5), (1, 1, 1))
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        hosts = network.hosts[: len(NODES)]
        store = quartet(stack, hosts, options.quartet) if name == "Quartet" else etcd(stack, hosts)
        time.sleep(pick(options, 2, 0))
        # Every Quartet node leads some shards, so any node can take the leader's role.
        leader = 1 if name == "Quartet" else stores.etcd_leader(store) + 1
        marker = Path(store.data_dir, "partition")
        timing = f"--fault-after {before_s}s --for {before_s + partition_s + after_s}s --request-timeout 20s"
        command = bench_command(options, store, f"failover --pinned -c {len(NODES)} {timing}")
        writes = pool.submit(report, [*command, "--run", f"touch {shlex.quote(str(marker))}"])
        while not marker.exists() and not writes.done():
            time.sleep(0.005)
        partition(network, shape, leader, leader % len(NODES) + 1, partition_s)
        found = writes.result()
    isolated = f"{network.hosts[leader - 1].address}:" if shape in ("constrained", "isolate") else None
    gaps = found["longest_gap_ms_by_address"].items()
    longest = max(gap for address, gap in gaps if not (isolated and address.startswith(isolated)))
    return longest, found["lost"] + found["wrong"]


def partition(network: Network, shape: str, leader: int, hub: int, duration_s: float) -> None:
    """Cuts the links of a shape, and heals them after `duration_s`."""
    link = [(leader, hub), (hub, leader)]
    if shape == "flapping":
        phases = [(link, FLAP_S), ([], FLAP_S)] * int(duration_s / (2 * FLAP_S))
    elif shape == "one-way":
        phases = [(link[:1], duration_s)]
    else:
        # The hub's log must be stale, so it loses the leader before the others do.
        phases = [(link, 0.1)] if shape == "constrained" else []
        phases.append(([pair for pair in permutations(NODES, 2) if not is_kept(shape, min(pair), max(pair), leader, hub)], duration_s))
    for directions, span_s in phases:
        network.block(directions)
        time.sleep(span_s)
    network.block([])


def is_kept(shape: str, low: int, high: int, leader: int, hub: int) -> bool:
    """Returns whether the link between two nodes survives in this shape."""
    return {
        "quorum-loss": hub in (low, high),
        "constrained": hub in (low, high) and leader not in (low, high),
        "chained": high - low == 1,
        "ring": high - low in (1, len(NODES) - 1),
        "bridge": high <= 3 or low >= 3,
        "isolate": leader not in (low, high),
    }[shape]


def quartet(stack: ExitStack, hosts: Sequence[Host], binary: str) -> stores.Store:
    cluster = Cluster(stack, stores.DATA_ROOT, limit_s=120)
    environment = {"QUARTET_CLUSTER_SECRET": SECRET, "QUARTET_REQUIREPASS": SECRET, **stores.CORES}
    store = stores.Store("quartet", [], [], cluster.directory)
    store.addresses = ",".join(cluster.define(binary=binary, host=host, environment=environment).at for host in hosts)
    password = cluster.directory / "password"
    password.write_text(SECRET + "\n")
    store.flags = ["--requirepass-file", str(password)]
    cluster.bootstrap()
    return store


def etcd(stack: ExitStack, hosts: Sequence[Host]) -> stores.Store:
    store = stores.Store("etcd", [], [], scratch(stack, stores.DATA_ROOT))
    store.addresses = ",".join(f"{host.address}:2379" for host in hosts)
    cluster = ",".join(f"{host.address}=http://{host.address}:2380" for host in hosts)
    for host in hosts:
        client, peer = f"http://{host.address}:2379", f"http://{host.address}:2380"
        command = ["etcd", "--name", host.address, "--listen-client-urls", client, "--advertise-client-urls", client]
        command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", cluster]
        stack.enter_context(host.inside(partial(Process, command, Path(os.devnull), cwd=store.data_dir)))
    stores.until("etcd", lambda: all("true" in stores.http_get(one, "/health") for one in store.addresses.split(",")))
    return store
