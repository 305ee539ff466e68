"""How long writes pause during partial network partitions, for Quartet and etcd. Needs root.

Five nodes run in network namespaces, with one writer pinned to each. A link is cut with a wrong
neighbor entry, so packets are dropped silently. The result is the longest gap of any writer whose
node is still connected to a majority.
"""

import os
import shlex
import shutil
import subprocess
import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import combinations, product
from pathlib import Path

import stores
from measuring import bench_command, pick, report, table

SHAPES = ["quorum-loss", "constrained", "chained", "bridge", "ring", "one-way", "isolate", "flapping"]
NODES = range(1, 6)
SUBNET = "10.92.7"
BRIDGE = "qbbr"
UNUSED_MAC = "02:51:74:00:00:00"
SECRET = "links"
FLAP_S = 0.25


def partitions(options: Namespace) -> None:
    if os.geteuid() != 0 or not shutil.which("ip"):
        raise SystemExit("`partitions` needs root and iproute2, for network namespaces")
    names = ["Quartet", *["etcd"] * bool(shutil.which("etcd"))]
    rows = []
    with network():
        for shape, name in product(options.shapes, names):
            print(f"{shape}: {name}", file=sys.stderr)
            runs = [measure(options, shape, name) for _ in range(options.runs)]
            gaps = ", ".join(f"{gap_ms:,.0f}" for gap_ms, _ in runs)
            rows.append([shape, name, gaps, str(sum(lost for _, lost in runs))])
    table(["partition", "store", "longest gap of each run, ms", "writes lost"], rows)


def measure(options: Namespace, shape: str, name: str) -> tuple[float, int]:
    """Returns the longest gap in milliseconds, and the number of lost or changed writes."""
    before_s, partition_s, after_s = pick(options, (3, 10, 5), (1, 1, 1))
    with quartet(options.quartet) if name == "Quartet" else etcd() as store, ThreadPoolExecutor() as pool:
        time.sleep(pick(options, 2, 0))
        # Every Quartet node leads some shards, so any node can take the leader's role.
        leader = 1 if name == "Quartet" else stores.etcd_leader(store) + 1
        marker = Path(store.data_dir, "partition")
        timing = f"--fault-after {before_s}s --for {before_s + partition_s + after_s}s --request-timeout 20s"
        command = bench_command(options, store, f"failover --pinned -c {len(NODES)} {timing}")
        writes = pool.submit(report, [*command, "--run", f"touch {shlex.quote(str(marker))}"])
        while not marker.exists() and not writes.done():
            time.sleep(0.005)
        partition(shape, leader, leader % len(NODES) + 1, partition_s)
        found = writes.result()
    isolated = f"{SUBNET}.{leader}:" if shape in ("constrained", "isolate") else None
    gaps = found["longest_gap_ms_by_address"].items()
    longest = max(gap for address, gap in gaps if not (isolated and address.startswith(isolated)))
    return longest, found["lost"] + found["wrong"]


def partition(shape: str, leader: int, hub: int, duration_s: float) -> None:
    """Cuts the links of a shape, and heals them after `duration_s`."""
    if shape == "flapping":
        for _ in range(int(duration_s / (2 * FLAP_S))):
            with ExitStack() as cuts:
                cut_both(cuts, leader, hub)
                time.sleep(FLAP_S)
            time.sleep(FLAP_S)
        return
    with ExitStack() as cuts:
        if shape == "one-way":
            cut(cuts, leader, hub)
        else:
            links = [link for link in combinations(NODES, 2) if not is_kept(shape, *link, leader, hub)]
            if shape == "constrained":
                # The hub's log must be stale, so it loses the leader before the others do.
                cut_both(cuts, leader, hub)
                links.remove((min(leader, hub), max(leader, hub)))
                time.sleep(0.1)
            for link in links:
                cut_both(cuts, *link)
        time.sleep(duration_s)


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


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


def cut(cuts: ExitStack, source: int, target: int) -> None:
    """Drops packets in one direction until `cuts` is closed."""
    ip(f"-n qb{source} neigh replace {SUBNET}.{target} lladdr {UNUSED_MAC} nud permanent dev eth0")
    cuts.callback(ip, f"-n qb{source} neigh del {SUBNET}.{target} dev eth0")


def cut_both(cuts: ExitStack, first: int, second: int) -> None:
    cut(cuts, first, second)
    cut(cuts, second, first)


@contextmanager
def network() -> Iterator[None]:
    """Creates a bridge and one namespace per node. It removes only what it created."""
    with ExitStack() as cleanup:
        ip(f"link add {BRIDGE} type bridge")
        cleanup.callback(ip, f"link del {BRIDGE}")
        ip(f"addr add {SUBNET}.254/24 dev {BRIDGE}")
        ip(f"link set {BRIDGE} up")
        for node in NODES:
            ip(f"netns add qb{node}")
            cleanup.callback(ip, f"netns del qb{node}")
            ip(f"link add qbv{node} type veth peer name eth0 netns qb{node}")
            ip(f"link set qbv{node} master {BRIDGE} up")
            ip(f"-n qb{node} link set lo up")
            ip(f"-n qb{node} addr add {SUBNET}.{node}/24 dev eth0")
            ip(f"-n qb{node} link set eth0 up")
        yield


@contextmanager
def in_namespaces(kind: str, port: int, commands: list[str]) -> Iterator[stores.Store]:
    wrapped = [("ip", f"netns exec qb{node} {words}") for node, words in zip(NODES, commands, strict=True)]
    with stores.running(kind, [], wrapped) as store:
        store.addresses = ",".join(f"{SUBNET}.{node}:{port}" for node in NODES)
        yield store


@contextmanager
def quartet(binary: str) -> Iterator[stores.Store]:
    program = f"env QUARTET_CLUSTER_SECRET={SECRET} QUARTET_REQUIREPASS={SECRET} {shlex.quote(binary)}"
    peers = ",".join(f"{SUBNET}.{node}:7201" for node in NODES)
    flags = f"--resp-port 7001 --http-port 7101 --peer-port 7201 --join {peers} --bootstrap-expect 5"
    commands = [f"{program} start --data {node} --listen {SUBNET}.{node} {flags}" for node in NODES]

    def is_ready(node: int) -> bool:
        url = f"http://{SUBNET}.{node}:7101/readyz"
        curl = ["curl", "-sf", "--noproxy", "*", "-m", "2", url]
        return subprocess.run(curl, stdout=subprocess.DEVNULL, check=False).returncode == 0

    with in_namespaces("quartet", 7001, commands) as store:
        password = Path(store.data_dir, "password")
        password.write_text(SECRET + "\n")
        store.flags = ["--requirepass-file", str(password)]
        stores.until("Quartet", lambda: all(map(is_ready, NODES)))
        yield store


@contextmanager
def etcd() -> Iterator[stores.Store]:
    cluster = ",".join(f"n{node}=http://{SUBNET}.{node}:2380" for node in NODES)

    def command(node: int) -> str:
        client, peer = f"http://{SUBNET}.{node}:2379", f"http://{SUBNET}.{node}:2380"
        return (
            f"etcd --name n{node} --listen-client-urls {client} --advertise-client-urls {client} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {cluster}"
        )

    with in_namespaces("etcd", 2379, [command(node) for node in NODES]) as store:
        addresses = store.addresses.split(",")
        stores.until("etcd", lambda: all("true" in stores.http_get(one, "/health") for one in addresses))
        yield store
