"""Eviction with several workers, and the memory limits of followers."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager

from tests.lab import MIB, Cluster, Node, Reply, wait_for, words

from .rig import fill, names, require, start

VALUE_BYTES = 16 * 1024


def hot_keys_survive(workers: int, policy: str) -> None:
    with start([f"--cores={workers}"]) as rig, rig.nodes[0].connect(database=0) as client:
        client.require("CONFIG", "SET", "maxmemory", "64mb", "maxmemory-policy", policy)
        hot = names(2000, "hot")
        errors = fill(rig.nodes[0], 0, hot, 100)
        for part in range(32):
            client.require("MGET", *hot)
            errors += fill(rig.nodes[0], 1, names(1000, f"cold{part}"), 4000)
        left = int(client.require("DBSIZE").data)
        what = f"{policy}, {workers} workers: {left} of 2000 hot keys are left, and {len(errors)} writes failed"
        require(left >= 1900 and not errors, what)


def lru_with_several_workers() -> None:
    for workers in (2, 8):
        hot_keys_survive(workers, "allkeys-lru")


def lfu_with_several_workers() -> None:
    for workers in (2, 8):
        hot_keys_survive(workers, "allkeys-lfu")


def require_limits(rig: Cluster, peaks: Sequence[int]) -> None:
    """The documented margin is a sixteenth of the limit for each node."""
    statuses = [node.status() for node in rig.nodes]
    sizes = [(max(peak, it["data_bytes"]) / MIB, it["memory_limit_bytes"] / MIB) for peak, it in zip(peaks, statuses, strict=True)]
    figures = ", ".join(f"{size:.1f} of {limit:.0f}" for size, limit in sizes)
    require(all(size <= limit * (1 + len(sizes) / 16) for size, limit in sizes), f"the nodes had at most {figures} MiB")


def flood(rig: Cluster, database: int, mebibytes: int) -> list[Reply]:
    """Writes in pipelines through four nodes at once, and checks the limits. Returns the errors."""
    count, peaks = mebibytes * MIB // VALUE_BYTES // 4, [0] * len(rig.nodes)
    with ThreadPoolExecutor(4) as pool:
        writers = [pool.submit(fill, node, database, names(count, f"key{at}"), VALUE_BYTES) for at, node in enumerate(rig.nodes[:4])]
        while wait(writers, timeout=0.2).not_done:
            peaks = [max(peak, node.status()["data_bytes"]) for peak, node in zip(peaks, rig.nodes, strict=True)]
    require_limits(rig, peaks)
    return [error for writer in writers for error in writer.result()]


def require_oom(errors: list[Reply], cause: str) -> None:
    texts = {error.data.decode() for error in errors}
    require(texts and all("OOM" in text and cause in text for text in texts), f"{len(errors)} writes failed with {texts}")


def pause_moves(rig: Cluster) -> None:
    """The planner would relieve the full node."""
    rig.nodes[0].cli("plan", "--pause").check_returncode()


def two_databases_share_a_follower() -> None:
    with start(["--cores=2 --memory-limit=64m"] * 5) as rig:
        pause_moves(rig)
        flood(rig, 1, 70)
        # Any two sets of three among five nodes overlap.
        require_oom(flood(rig, 5, 60), "node ")


@contextmanager
def unequal_nodes() -> Iterator[Cluster]:
    """The last of five nodes has an eighth of the others' memory, and as many shards."""
    with start(["--cores=4 --memory-limit=256m"] * 5) as rig:
        pause_moves(rig)
        small = rig.nodes[4]
        rig.stop(small)
        small.options[small.options.index("--memory-limit=256m")] = "--memory-limit=32m"
        rig.resume(small)
        yield rig


def accepts_writes(node: Node) -> bool:
    return not fill(node, 0, names(200, "probe"), 100)


def a_small_node_stops_writes_only_while_it_runs() -> None:
    with unequal_nodes() as rig:
        first, small = rig.nodes[0], rig.nodes[4]
        require_oom(flood(rig, 0, 200), f"node {small.status()['node']}")
        require("memory_full" in first.cli("doctor", "--json").stdout, "doctor reports the full node")
        small.kill()
        wait_for("writes without the full node", lambda: accepts_writes(first))
        require(not fill(first, 0, names(500, "more"), VALUE_BYTES), "writes succeed while it is down")
        rig.resume(small)
        require(not accepts_writes(first), "writes fail again after its return")
        with small.session() as client:
            replies = client.pipeline([words("DEL", key) for key in names(500, "more")])
            require(all(reply.data == b"1" for reply in replies), "500 deletions succeed on the full node")
            client.require("FLUSHALL")
        wait_for("writes after the deletions", lambda: accepts_writes(first))


def unequal_caches() -> None:
    with unequal_nodes() as rig, rig.nodes[0].session() as client:
        client.require("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        errors = flood(rig, 0, 200)
        require(not errors, f"{len(errors)} writes failed {errors[:1]}")


CASES = [
    lru_with_several_workers,
    lfu_with_several_workers,
    two_databases_share_a_follower,
    a_small_node_stops_writes_only_while_it_runs,
    unequal_caches,
]
