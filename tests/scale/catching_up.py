"""Replicas of large shards catch up under writes. SCALE_PERCENT=10 runs the cases with a tenth of the data."""

import os
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.lab import MIB, Cluster, Node, output, wait_for

from .rig import Load, fill, names, require, start, writing

PERCENT = int(os.environ.get("SCALE_PERCENT", "100"))
VALUE_BYTES, WRITES_PER_SECOND = 20_000, 50


def store(node: Node, database: int, full_bytes: int, value_bytes: int = VALUE_BYTES) -> list[str]:
    keys = names(full_bytes * PERCENT // 100 // value_bytes)
    errors = fill(node, database, keys, value_bytes)
    require(not errors, f"{len(keys) * value_bytes // MIB} MiB are stored in database {database} with {len(errors)} errors {errors[:1]}")
    return keys


def require_no_failure(load: Load) -> None:
    require(load.written_bytes and not load.errors, f"{len(load.errors)} writes failed beside {load.written_bytes // MIB} MiB {load.errors[:1]}")


@contextmanager
def large_shard() -> Iterator[tuple[Cluster, Load, int]]:
    """Three nodes with 1.5 GB in database 1, which gets 1 MB of writes a second. Also yields the size."""
    with start(["--cores=2"] * 3) as rig:
        keys = store(rig.nodes[0], 1, 1_500_000_000)
        rig.wait_for_replicas()
        with writing(rig.nodes[0], 1, keys, VALUE_BYTES, WRITES_PER_SECOND) as load:
            yield rig, load, len(keys) * VALUE_BYTES
        require_no_failure(load)


def a_short_stop_costs_only_the_missed_writes() -> None:
    with large_shard() as (rig, load, _):
        before = load.written_bytes
        rig.stop(rig.victim)
        wait_for("three seconds of writes", lambda: load.written_bytes - before >= 3 * WRITES_PER_SECOND * VALUE_BYTES, rig.limit_s)
        rig.victim.start()
        wait_for("the restarted node", lambda: rig.victim.status()["ready"] or rig.victim.metric("snapshots_received_bytes_total") > 100 * MIB, rig.limit_s)
        fetched = int(re.findall(r'peer_bytes_total{direction="in"} (\d+)', rig.victim.get("/metrics"))[0])
        missed = load.written_bytes - before
        require(fetched <= 3 * missed, f"the node received {fetched / 1e6:.1f} MB for {missed / 1e6:.1f} MB of writes")


def require_one_copy(rig: Cluster, node: Node, data_bytes: int, what: str) -> None:
    def copies() -> float:
        return node.metric("snapshots_received_bytes_total") / data_bytes

    wait_for(what, lambda: copies() > 1.1 or (node.status()["ready"] and node.status()["data_bytes"] >= data_bytes), rig.limit_s)
    if copies() <= 1.1:
        rig.wait_for_replicas()
    require(1 <= copies() <= 1.1, f"{what} took {copies():.2f} copies, and at most {node.process.memory_bytes('VmHWM') // MIB} MiB")


def a_rebuild_and_a_move_take_one_snapshot_each() -> None:
    with large_shard() as (rig, _, data_bytes):
        rig.stop(rig.victim)
        output(rig.victim.binary, "rebuild", rig.victim.data, limit_s=None)
        rig.victim.start()
        require_one_copy(rig, rig.victim, data_bytes, "the rebuild")
        added = rig.join("--cores=2")
        drained = rig.nodes[0].cli("drain", rig.victim_id, limit_s=None)
        require(drained.returncode == 0, f"the drain exited with {drained.returncode} {drained.stderr[-200:] if drained.returncode else ''}")
        require_one_copy(rig, added, data_bytes, "the move")


def a_returning_node_stays_within_the_documented_memory() -> None:
    limit_bytes = 330 * MIB * PERCENT // 100
    allowed_bytes = limit_bytes * 5 // 4 + 128 * MIB
    for workers in (1, 8):
        with start([f"--cores={workers} --memory-limit={limit_bytes}"] * 3) as rig:
            store(rig.nodes[0], 0, 295 * MIB)
            rig.wait_for_replicas()
            rig.stop(rig.victim)
            keys = store(rig.nodes[0], 0, 295 * MIB)
            with writing(rig.nodes[0], 0, keys, VALUE_BYTES, WRITES_PER_SECOND) as load:
                rig.resume(rig.victim)
            peak_bytes, data_bytes = rig.victim.process.memory_bytes("VmHWM"), rig.victim.status()["data_bytes"]
            figures = f"{peak_bytes // MIB} of {allowed_bytes // MIB} MiB, for {data_bytes // MIB} MiB of data"
            require(peak_bytes <= allowed_bytes, f"with --cores={workers}, the peak is {figures}")
            require_no_failure(load)


def gigabytes_go_through_a_rolling_restart_and_a_backup() -> None:
    with start(["--cores=2"] * 3) as rig:
        value_bytes = 5 * VALUE_BYTES
        keys = [store(rig.nodes[0], database, size, value_bytes) for database, size in enumerate((400_000_000, 3_600_000_000))]
        rig.wait_for_replicas()

        @contextmanager
        def writes_at(node: Node) -> Iterator[None]:
            with writing(node, 0, keys[0], value_bytes, 10) as spread, writing(node, 1, keys[1], value_bytes, 10) as skewed:
                yield
            require_no_failure(Load(spread.written_bytes + skewed.written_bytes, spread.errors + skewed.errors))

        for number, node in enumerate(rig.nodes):
            with writes_at(rig.nodes[number - 1]):
                began = time.monotonic()
                rig.stop(node)
                rig.resume(node)
            fetched = node.metric("snapshots_received_bytes_total") // MIB
            print(f"  a restart took {time.monotonic() - began:.0f} s, {fetched:.0f} MiB of snapshots and {node.process.memory_bytes('VmHWM') // MIB} MiB")
        with writes_at(rig.nodes[0]):
            backup = rig.nodes[0].cli("backup", rig.directory / "backups", limit_s=None)
        require(backup.returncode == 0, f"the backup exited with {backup.returncode} {backup.stderr[-200:] if backup.returncode else ''}")
        size = sum(file.stat().st_size for file in (rig.directory / "backups").rglob("*.qs"))
        require(size >= sum(map(len, keys)) * value_bytes, f"it has {size // MIB} MiB")


CASES = [
    a_short_stop_costs_only_the_missed_writes,
    a_rebuild_and_a_move_take_one_snapshot_each,
    a_returning_node_stays_within_the_documented_memory,
    gigabytes_go_through_a_rolling_restart_and_a_backup,
]
