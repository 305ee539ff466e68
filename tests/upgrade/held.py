"""A held upgrade to QUARTET_BIN, a rollback to the previous release, and then a finished upgrade.

The load and the checks are those of run.py. At each stage, every node begins a new WAL segment and
writes new snapshots, so each release opens files that the other one has written, also after SIGKILL.
The previous release must restore a backup and an archive of the held cluster, and reject a later backup.
The Helm chart's check must accept that release until the upgrade is finished, and then reject it.
"""

import json
from pathlib import Path

from tests.lab import Node, Process, attempt, expect, expect_rejection, output, run_suite

from . import chart_check, load, run, security
from .load import Client
from .nodes import HOLD, ProxiedCluster, wait_until

SHARDS = 4
# One key in each shard.
PADDING_KEYS = [f"{{{tag}}}padding" for tag in "bcda"]
PADDING = "x" * 256 * 1024


def at(node: Node) -> list[str]:
    return ["--at", node.at, "--deadline", "60s"]


def renew_files(cluster: ProxiedCluster, clients: list[Client]) -> None:
    """Writes until each node has a new WAL segment and each replica a new snapshot, and adds a log tail."""

    def newest(node: Node) -> list[int | str]:
        replicas = [shard["local"] for shard in node.status()["shards"] if shard.get("local")]
        return [max(node.data.glob("log-*[0-9].seg")).name, *(replica["snapshot"] for replica in replicas)]

    def write_and_compare() -> bool:
        for key in PADDING_KEYS:
            wire.run(["SET", key, PADDING])
        return all(now != then for node in cluster.nodes for now, then in zip(newest(node), before[node], strict=True))

    before = {node: newest(node) for node in cluster.nodes}
    with cluster.nodes[0].connect() as wire:
        wait_until("new segments and snapshots", write_and_compare)
    run.run_phase("with new segments and snapshots", cluster, clients)


def expect_holders(holders: list[Node], asked: Node, new: Path) -> None:
    def is_reported() -> bool:
        report = json.loads(attempt(new, "doctor", "--json", *at(asked)).stdout)
        notes = [note for note in report.get("notes", []) if note["kind"] == "upgrade_held"]
        is_mixed = any(finding["kind"] == "mixed_versions" for finding in report["findings"])
        return not is_mixed and [it for note in notes for it in note["nodes"]] == ids

    ids = sorted(node.status()["node"] for node in holders)
    wait_until(f"doctor to report the holders {ids}", is_reported)


def back_up(node: Node, binary: Path) -> str:
    return output(binary, "backup", node.data.with_name("backups"), *at(node)).strip()


def check_restore(cluster: ProxiedCluster, clients: list[Client], old: Path, new: Path) -> None:
    """The previous release restores a backup that the new one takes under load."""
    transfers = {client.counter: client.transfers for client in clients}
    carts = [cart for client in clients for cart in client.carts]
    with cluster.nodes[0].connect() as wire:
        # A backup leaves out unresolved writes.
        wait_until("the carts to be resolved", lambda: not load.wrong_carts(wire, carts))
    restored = Node(cluster.directory / "restored", binary=old, environment=cluster.victim.environment)
    output(old, "restore", back_up(cluster.nodes[0], new), "--data", restored.data)
    restored.start()
    with restored.process:
        cluster.wait_until_ready(restored)
        with restored.connect() as wire:
            load.check_balances(wire)
            load.check_jobs(wire)
            load.find_token(wire)
            load.check_carts(wire, carts)
            for counter, least in transfers.items():
                expect(int(wire.run(["GET", counter])) >= least, f"the backup lacks increments of {counter}")
            security.check_user(wire)
    print(f"the previous release restored {len(carts)} carts and {sum(transfers.values())} transfers", flush=True)


def check_archive(cluster: ProxiedCluster, clients: list[Client], old: Path, new: Path) -> None:
    """The previous release restores an archive that the new one writes under load."""
    archive = cluster.directory / "archive"
    with Process([new, "backup", archive, "--follow", *at(cluster.nodes[0])], cluster.directory / "archiver.log") as archiver:
        wait_until("the archive's base", lambda: "the base is complete" in archiver.running().log.read_text())
        run.run_phase("with an archiver", cluster, clients)
        archiver.stop()
    restored = Node(cluster.directory / "unarchived", binary=old, environment=cluster.victim.environment)
    output(old, "restore", archive, "--data", restored.data)
    restored.start()
    with restored.process:
        cluster.wait_until_ready(restored)
        with restored.connect() as wire:
            load.check_balances(wire)
            load.check_jobs(wire)


def crash_all(step: str, cluster: ProxiedCluster, clients: list[Client], binary: Path) -> None:
    cluster.takes_load = False
    cluster.stopped += [node.process for node in cluster.nodes]
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start(binary)
    cluster.wait_until_ready()
    cluster.takes_load = True
    run.run_phase(f"after {step} with SIGKILL of all nodes", cluster, clients)


def hold_and_roll_back(cluster: ProxiedCluster, clients: list[Client], old: Path, new: Path) -> None:
    run.start_load(cluster, clients)
    for node in cluster.nodes:
        node.environment[HOLD] = "true"
    run.restart_each("the held upgrade", cluster, clients, new)
    expect_holders(cluster.nodes, cluster.nodes[0], new)
    renew_files(cluster, clients)
    check_restore(cluster, clients, old, new)
    check_archive(cluster, clients, old, new)
    chart_check.expect_accepted(old, cluster.nodes[0])

    # The variable stays set. It has no effect on the previous release, whose protocol the cluster has.
    run.restart_each("the rollback", cluster, clients, old)
    renew_files(cluster, clients)

    holder, *others = cluster.nodes
    for node in others:
        del node.environment[HOLD]
    crash_all("an upgrade that one node holds", cluster, clients, new)
    renew_files(cluster, clients)
    crash_all("the rollback", cluster, clients, old)

    run.restart_each("the last upgrade", cluster, clients, new)
    expect_holders([holder], others[0], new)
    run.expect_previous_protocol(cluster)
    del holder.environment[HOLD]
    cluster.restart(holder, new)
    run.run_with_new_protocol(cluster, clients)
    expect_holders([], holder, new)
    expect_rejection(attempt(old, "backup", back_up(holder, new), "--verify"), "newer than this version")
    chart_check.expect_too_old(old, holder)
    chart_check.expect_accepted(new, holder)

    # A rollback is now rejected, and leaves the data directory usable.
    cluster.stop(holder)
    holder.binary = old
    expect_rejection(attempt(*holder.command()), "start a newer version")
    holder.start(new)
    run.run_phase("after a rejected rollback", cluster, clients)
    run.stop_load_and_check(cluster, clients)


if __name__ == "__main__":
    run_suite(lambda results: run.main(results, hold_and_roll_back, __doc__, f"--shards={SHARDS}"))
