"""A rolling upgrade from the previous release to QUARTET_BIN, under transactional load.

The nodes are restarted in random order while clients at every node run cross-shard transactions
and weak writes. The load continues until after the cluster has switched to the new peer protocol. No operation may
fail, except at a node that is stopping, and the invariants in load.py must hold throughout.

The nodes share a cluster secret, and their links pass through recording proxies. Data must never
be readable there. Users and request IDs from before the upgrade must work throughout.
"""

import argparse
import random
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from tests.lab import PREVIOUS_PROTOCOL, Results, expect, print_logs, run_suite

from . import load, security
from .nodes import STATE_DIFFERS, ProxiedCluster, parse_options, wait_until

# How often the clients of each node must complete each operation in each phase.
ROUNDS = 5

# Takes a new cluster of the previous release, that release's binary and the new one.
Procedure = Callable[[ProxiedCluster, list[load.Client], Path, Path], None]


def run_phase(phase: str, cluster: ProxiedCluster, clients: list[load.Client]) -> None:
    """Waits until every kind of operation has succeeded several more times at every node."""

    def counts() -> list[int]:
        groups = [[client for client in clients if client.node is node] for node in cluster.nodes]
        names = load.OPERATIONS
        return [sum(it.completed[name] for it in group) for group in groups for name in names]

    def has_progressed() -> bool:
        cluster.wait_until_ready()
        return all(now >= then + ROUNDS for now, then in zip(counts(), before, strict=True))

    before = counts()
    try:
        wait_until(f"operations {phase}", has_progressed)
    except AssertionError:
        names = [f"{name} at {node.name}" for node in cluster.nodes for name in load.OPERATIONS]
        print("completed in this phase:", *(f"{name}: {now - then}" for name, now, then in zip(names, counts(), before, strict=True)), sep="\n  ")
        raise
    for node in cluster.nodes:
        with node.connect() as wire:
            load.check_first_request_id(wire)
            security.check_user(wire)
    with cluster.nodes[0].connect() as wire:
        load.retain_first_request_id(wire)
    failures = sum(len(client.failures) for client in clients)
    print(f"{phase}: {sum(counts())} operations so far, {failures} failed", flush=True)


def start_load(cluster: ProxiedCluster, clients: list[load.Client]) -> None:
    with cluster.nodes[0].connect() as wire:
        load.populate(wire)
        security.create_user(wire)
    security.check_links_are_encrypted(cluster)
    for client in clients:
        client.start()
    run_phase("before the upgrade", cluster, clients)


def expect_previous_protocol(cluster: ProxiedCluster) -> None:
    protocols = [it.status()["protocol"] for it in cluster.nodes]
    expect(set(protocols) == {PREVIOUS_PROTOCOL}, f"the protocol has changed too early: {protocols}")


def restart_each(step: str, cluster: ProxiedCluster, clients: list[load.Client], binary: Path) -> None:
    for node in random.sample(cluster.nodes, len(cluster.nodes)):
        expect_previous_protocol(cluster)
        cluster.restart(node, binary)
        run_phase(f"after {step} of {node.name}", cluster, clients)


def run_with_new_protocol(cluster: ProxiedCluster, clients: list[load.Client]) -> None:
    cluster.wait_for_all("the new protocol", lambda status: status["protocol"] > PREVIOUS_PROTOCOL)
    run_phase(f"with protocol {cluster.nodes[0].status()['protocol']}", cluster, clients)


def stop_load_and_check(cluster: ProxiedCluster, clients: list[load.Client]) -> None:
    for client in clients:
        client.stopping.set()
    wait_until("the last replies", lambda: not any(client.is_alive() for client in clients))
    cluster.wait_for_all("the weak writes to be resolved", lambda status: status["undecided"] == 0)
    security.check_links_are_encrypted(cluster)
    expect(not cluster.has_recorded(load.ACCOUNTS[0].encode()), "the links show the clients' keys")
    print(f"the proxies found no known data in {cluster.recorded_bytes()} bytes")
    for node in cluster.nodes:
        expect(STATE_DIFFERS not in node.log.read_text(), f"a replica at {node.name} has diverged")
        with node.connect() as wire:
            load.check_balances(wire)
            load.check_jobs(wire)
            load.find_token(wire)
            for client in clients:
                client.check_acknowledged(wire)


def upgrade(cluster: ProxiedCluster, clients: list[load.Client], _old: Path, new: Path) -> None:
    start_load(cluster, clients)
    restart_each("the upgrade", cluster, clients, new)
    run_with_new_protocol(cluster, clients)
    stop_load_and_check(cluster, clients)


def main(results: Results, procedure: Procedure, description: str | None, *node_options: str) -> None:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=1, help="clients per node")
    options = parse_options(parser)
    with ExitStack() as stack:
        cluster = ProxiedCluster(stack, [options.old] * options.nodes, *node_options)
        clients = [load.Client(cluster, *pair) for pair in enumerate(cluster.nodes * options.clients)]
        with results.case(procedure.__name__):
            procedure(cluster, clients, options.old, options.new)
        for client in clients:
            results.check(not client.failures, "\n  ".join(client.failures))
        if results.failed:
            print_logs(node.log for node in cluster.nodes)


if __name__ == "__main__":
    run_suite(lambda results: main(results, upgrade, __doc__))
