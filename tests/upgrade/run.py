#!/usr/bin/env python3
"""A rolling upgrade from the previous release to QUARTET_BIN, under transactional load.

The nodes are restarted in random order while clients at every node run cross-shard transactions
and weak writes. The load continues until after the cluster has switched to the new peer protocol. No operation may
fail, except at a node that is stopping, and the invariants in load.py must hold throughout.

The nodes share a cluster secret, and their links pass through recording proxies. Data must never
be readable there. Users and request IDs from before the upgrade must work throughout.
"""

import argparse
import os
import random
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "clients"))

import load
import security
from nodes import Node, build_release
from proxy import Recorder
from wire import Wire

PREVIOUS_RELEASE = "c26d711"
# A new cluster can be ready before it has switched to this peer protocol.
PREVIOUS_PROTOCOL = 14
# How often the clients of each node must complete each operation in each phase.
ROUNDS = 5
# Only ends a hang.
WAIT_LIMIT_S = 120
# What a node logs when state digests differ.
STATE_DIFFERS = "differs between this node and node"

# Takes a new cluster of the previous release, that release's binary and the new one.
Procedure = Callable[[list[Node], list[load.Client], Recorder, Path, Path], None]


def wait_until(what: str, is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_LIMIT_S
    while not is_true():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(0.05)


def wait_until_ready(nodes: list[Node]) -> None:
    wait_until("all nodes to be ready", lambda: all(it.status().get("ready") for it in nodes))


def run_phase(phase: str, nodes: list[Node], clients: list[load.Client]) -> None:
    """Waits until every kind of operation has succeeded several more times at every node."""

    def counts() -> list[int]:
        groups = [[client for client in clients if client.node is node] for node in nodes]
        names = load.OPERATIONS
        return [sum(it.completed[name] for it in group) for group in groups for name in names]

    def has_progressed() -> bool:
        wait_until_ready(nodes)
        return all(now >= then + ROUNDS for now, then in zip(counts(), before, strict=True))

    before = counts()
    try:
        wait_until(f"operations {phase}", has_progressed)
    except TimeoutError:
        names = [f"{name} at {node}" for node in nodes for name in load.OPERATIONS]
        print("completed in this phase:", *(f"{name}: {now - then}" for name, now, then in zip(names, counts(), before, strict=True)), sep="\n  ")
        raise
    for node in nodes:
        with Wire(node.address) as wire:
            load.check_first_request_id(wire)
            security.check_user(wire)
    failures = sum(len(client.failures) for client in clients)
    print(f"{phase}: {sum(counts())} operations so far, {failures} failed", flush=True)


def start_load(nodes: list[Node], clients: list[load.Client], recorder: Recorder) -> None:
    wait_until_ready(nodes)
    wait_until("the previous protocol", lambda: all(it.status()["protocol"] == PREVIOUS_PROTOCOL for it in nodes))
    with Wire(nodes[0].address) as wire:
        load.populate(wire)
        security.create_user(wire)
    security.check_links_are_encrypted(nodes, recorder)
    for client in clients:
        client.start()
    run_phase("before the upgrade", nodes, clients)


def expect_previous_protocol(nodes: list[Node]) -> None:
    protocols = [it.status()["protocol"] for it in nodes]
    load.expect(set(protocols) == {PREVIOUS_PROTOCOL}, f"the protocol has changed too early: {protocols}")


def restart_each(step: str, nodes: list[Node], clients: list[load.Client], binary: Path) -> None:
    for node in random.sample(nodes, len(nodes)):
        expect_previous_protocol(nodes)
        node.restart(binary)
        wait_until_ready(nodes)
        run_phase(f"after {step} of {node}", nodes, clients)


def run_with_new_protocol(nodes: list[Node], clients: list[load.Client]) -> None:
    wait_until("the new protocol", lambda: all(it.status().get("protocol", 0) > PREVIOUS_PROTOCOL for it in nodes))
    run_phase(f"with protocol {nodes[0].status()['protocol']}", nodes, clients)


def stop_load_and_check(nodes: list[Node], clients: list[load.Client], recorder: Recorder) -> None:
    for client in clients:
        client.stopping.set()
    wait_until("the last replies", lambda: not any(client.is_alive() for client in clients))
    wait_until("the weak writes to be resolved", lambda: all(it.status().get("undecided") == 0 for it in nodes))
    security.check_links_are_encrypted(nodes, recorder)
    load.expect(not recorder.has_seen(load.ACCOUNTS[0].encode()), "the links show the clients' keys")
    print(f"the proxies found no known data in {recorder.size()} bytes")
    for node in nodes:
        load.expect(STATE_DIFFERS not in node.log.read_text(), f"a replica at {node} has diverged")
        with Wire(node.address) as wire:
            load.check_balances(wire)
            load.check_jobs(wire)
            load.find_token(wire)
            for client in clients:
                client.check_acknowledged(wire)


def upgrade(nodes: list[Node], clients: list[load.Client], recorder: Recorder, _old: Path, new: Path) -> None:
    start_load(nodes, clients, recorder)
    restart_each("the upgrade", nodes, clients, new)
    run_with_new_protocol(nodes, clients)
    stop_load_and_check(nodes, clients, recorder)


def main(procedure: Procedure, description: str | None, *node_options: str) -> int:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--old", type=Path, help=f"default: a build of commit {PREVIOUS_RELEASE}")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=1, help="clients per node")
    parser.add_argument("--port", type=int, default=11_400, help="the first of four ports per node")
    options = parser.parse_args()
    binary = Path(os.environ.get("QUARTET_BIN", "")).resolve()
    if not binary.is_file():
        parser.error("QUARTET_BIN must name the quartet binary")
    old = (options.old or build_release(PREVIOUS_RELEASE)).resolve()

    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-upgrade-")))
        nodes, recorder = [], Recorder()
        for index in range(options.nodes):
            nodes.append(Node(index, options.nodes, options.port, directory, old, *node_options))
            stack.callback(nodes[-1].kill)
            recorder.forward(nodes[-1].proxy_address, nodes[-1].peer_address)
        clients = [load.Client(*pair) for pair in enumerate(nodes * options.clients)]
        failures = []
        try:
            procedure(nodes, clients, recorder, old, binary)
        except Exception as error:  # noqa: BLE001 - it is reported with the clients' failures
            failures.append(repr(error))
        failures += [failure for client in clients for failure in client.failures]
        for node in nodes if failures else []:
            print(f"The log of {node}:", *node.log.read_text().splitlines()[-40:], sep="\n")
    for failure in failures:
        print(f"not ok {failure}")
    print(f"{int(not failures)} passed, {int(bool(failures))} failed, 0 skipped")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main(upgrade, __doc__))
