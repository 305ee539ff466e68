#!/usr/bin/env python3
"""A held upgrade to QUARTET_BIN, a rollback to the previous release, and then a finished upgrade.

The load and the checks are those of run.py. At each stage, every node begins a new WAL segment and
writes new snapshots, so each release opens files that the other one has written, also after SIGKILL.
The previous release must restore a backup of the held cluster, and reject a later one as newer.
"""

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "clients"))

import load
import run
import security
from load import Client, call, expect
from nodes import Node
from proxy import Recorder
from wire import Wire

# The previous release ignores this variable, so it can stay set during the rollback.
HOLD = "QUARTET_HOLD_UPGRADE"
SHARDS = 4
# One key in each shard.
PADDING_KEYS = [f"{{{tag}}}padding" for tag in "bcda"]
PADDING = "x" * 256 * 1024


def attempt(binary: Path, *words: object) -> subprocess.CompletedProcess[str]:
    command = [str(binary), *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=run.WAIT_LIMIT_S, check=False)


def output(binary: Path, *words: object) -> str:
    result = attempt(binary, *words)
    expect(result.returncode == 0, f"{words} exited with {result.returncode}: {result.stderr}")
    return result.stdout.strip()


def expect_rejection(reason: str, binary: Path, *words: object) -> None:
    result = attempt(binary, *words)
    expect(result.returncode != 0 and reason in result.stderr, f"{words} was not rejected with {reason!r}: {result}")


def at(node: Node) -> list[str]:
    return ["--at", f"{node.address[0]}:{node.address[1]}", "--deadline", "60s"]


def renew_files(nodes: list[Node], clients: list[Client]) -> None:
    """Writes until each node has a new WAL segment and each replica a new snapshot, and adds a log tail."""

    def newest(node: Node) -> list[int | str]:
        replicas = [shard["local"] for shard in node.status()["shards"] if shard.get("local")]
        return [max(node.data.glob("log-*[0-9].seg")).name, *(replica["snapshot"] for replica in replicas)]

    def write_and_compare() -> bool:
        for key in PADDING_KEYS:
            call(wire, ["SET", key, PADDING])
        return all(now != then for node in nodes for now, then in zip(newest(node), before[node], strict=True))

    before = {node: newest(node) for node in nodes}
    with Wire(nodes[0].address) as wire:
        run.wait_until("new segments and snapshots", write_and_compare)
    run.run_phase("with new segments and snapshots", nodes, clients)


def expect_holders(holders: list[Node], asked: Node, new: Path) -> None:
    def is_reported() -> bool:
        report = json.loads(attempt(new, "doctor", "--json", *at(asked)).stdout)
        notes = [note for note in report.get("notes", []) if note["kind"] == "upgrade_held"]
        is_mixed = any(finding["kind"] == "mixed_versions" for finding in report["findings"])
        return not is_mixed and [it for note in notes for it in note["nodes"]] == ids

    ids = sorted(node.status()["node"] for node in holders)
    run.wait_until(f"doctor to report the holders {ids}", is_reported)


def back_up(node: Node, binary: Path) -> str:
    return output(binary, "backup", node.data.with_name("backups"), *at(node))


def check_restore(nodes: list[Node], clients: list[Client], old: Path, new: Path) -> None:
    """The previous release restores a backup that the new one takes under load."""
    transfers = {client.counter: client.transfers for client in clients}
    carts = [cart for client in clients for cart in client.carts]
    with Wire(nodes[0].address) as wire:
        # A backup leaves out unresolved writes.
        run.wait_until("the carts to be resolved", lambda: passes(lambda: load.check_carts(wire, carts)))
    directory, port = nodes[0].data.parent, nodes[-1].address[1] + 4
    output(old, "restore", back_up(nodes[0], new), "--data", directory / str(port))
    restored = Node(0, 1, port, directory, old)
    try:
        run.wait_until_ready([restored])
        with Wire(restored.address) as wire:
            load.check_balances(wire)
            load.check_jobs(wire)
            load.find_token(wire)
            load.check_carts(wire, carts)
            for counter, least in transfers.items():
                expect(int(call(wire, ["GET", counter])) >= least, f"the backup lacks increments of {counter}")
            security.check_user(wire)
    finally:
        restored.kill()
    print(f"the previous release restored {len(carts)} carts and {sum(transfers.values())} transfers", flush=True)


def passes(check: Callable[[], None]) -> bool:
    try:
        check()
    except load.Violation:
        return False
    return True


def crash_all(step: str, nodes: list[Node], clients: list[Client], binary: Path) -> None:
    for node in nodes:
        node.takes_load = False
        node.stopped.append(node.process)
    for node in nodes:
        node.kill()
    for node in nodes:
        node.process = node.spawn(binary)
    run.wait_until_ready(nodes)
    for node in nodes:
        node.takes_load = True
    run.run_phase(f"after {step} with SIGKILL of all nodes", nodes, clients)


def hold_and_roll_back(nodes: list[Node], clients: list[Client], recorder: Recorder, old: Path, new: Path) -> None:
    run.start_load(nodes, clients, recorder)
    for node in nodes:
        node.environment[HOLD] = "true"
    run.restart_each("the held upgrade", nodes, clients, new)
    expect_holders(nodes, nodes[0], new)
    renew_files(nodes, clients)
    check_restore(nodes, clients, old, new)

    run.restart_each("the rollback", nodes, clients, old)
    renew_files(nodes, clients)

    holder, *others = nodes
    for node in others:
        del node.environment[HOLD]
    crash_all("an upgrade that one node holds", nodes, clients, new)
    renew_files(nodes, clients)
    crash_all("the rollback", nodes, clients, old)

    run.restart_each("the last upgrade", nodes, clients, new)
    expect_holders([holder], others[0], new)
    run.expect_previous_protocol(nodes)
    del holder.environment[HOLD]
    holder.restart(new)
    run.run_with_new_protocol(nodes, clients)
    expect_holders([], holder, new)
    expect_rejection("newer than this version", old, "backup", back_up(holder, new), "--verify")

    # A rollback is now rejected, and leaves the data directory usable.
    holder.stop()
    expect_rejection("start a newer version", old, *holder.arguments)
    holder.process = holder.spawn(new)
    run.run_phase("after a rejected rollback", nodes, clients)
    run.stop_load_and_check(nodes, clients, recorder)


if __name__ == "__main__":
    sys.exit(run.main(hold_and_roll_back, __doc__, "--shards", str(SHARDS)))
