"""QUARTET_BIN in clusters of the previous release that have not reached that release's own protocol.

* While a member runs the previous release, a node of the new one exits, and the previous one opens its data directory.
* After a full stop, a majority of new nodes opens it, whether or not it was held.
* A new cluster whose initial members run both releases starts at the previous release's protocol.
"""

import argparse
import hashlib
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from tests.lab import PREVIOUS_PROTOCOL, ROOT, Cluster, Node, Results, expect, output, run_suite

from . import chart_check
from .fixed_cluster import FixedCluster, send
from .nodes import HOLD, STATE_DIFFERS, WAIT_LIMIT_S, parse_options

TOO_OLD = PREVIOUS_PROTOCOL - 1
NEWEST = PREVIOUS_PROTOCOL + 1
ARCHIVE = ROOT / "crates/cli/tests/stored/prepared-da7898c.tar.gz"
# The addresses of the cluster in that archive.
SUBNET = "127.77.1"
# Keys of two prepared transactions in the archive, and the values that they must end with.
PREPARED = {"committed-log-part:41": b"old+new", "aborted-log-part:23": b"old"}


class HeldCluster(Cluster):
    """Three nodes of the previous release, of which the last holds them at `TOO_OLD`."""

    def __init__(self, stack: ExitStack, old: Path) -> None:
        super().__init__(stack, limit_s=WAIT_LIMIT_S)
        for environment in ({}, {}, {HOLD: "true"}):
            self.define("--shards=4", "--allow-faults", binary=old, environment=environment)
        self.bootstrap()
        self.wait_for_protocol(TOO_OLD)
        self.holder = self.victim
        send(self.holder, "MSET a strong b strong")
        _, meta = send(self.holder, "WITH cart causal META LINE DO HSET cart bread 1")
        self.token: str = meta.split()[6].decode()
        self.converge()

    def check_data(self, *nodes: Node) -> None:
        for node in nodes or self.nodes:
            expect(send(node, "MGET a b") == [b"strong"] * 2, f"{node.name} lacks a strong write")
            found = send(node, f"WITH cart causal AFTER {self.token} DO HGET cart bread")
            expect(found == b"1", f"{node.name} lacks the write of an earlier session")
            expect(STATE_DIFFERS not in node.log.read_text(), f"a replica at {node.name} has diverged")


def check_commands(nodes: Sequence[Node]) -> None:
    for node in nodes:
        send(node, "JSON.SET j . 1", "MSETEX 2 x 1 y 1", "EVAL return(1) 2 x y", "INCR@causal n")


def restart(node: Node, binary: Path) -> None:
    node.process.stop()
    node.start(binary)


def upgrade_each(cluster: Cluster, new: Path) -> None:
    for node in cluster.nodes:
        if node.binary != new:
            restart(node, new)
            cluster.wait_until_ready()
    cluster.wait_for_protocol(NEWEST)


def file_hashes(node: Node) -> dict[str, str]:
    """Leaves out the lock, which has the ID of the last process."""
    return {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in node.data.iterdir() if file.name != "lock"}


def expect_unfinished_upgrade(node: Node) -> None:
    code = node.process.wait(WAIT_LIMIT_S)
    last_line = node.log.read_text().splitlines()[-1]
    expect(code != 0 and "finish that upgrade first" in last_line, node.process)


def expect_no_start(cluster: Cluster, node: Node, new: Path) -> None:
    """The new release leaves the node's data directory unchanged, and the node returns to the previous one."""
    old = node.binary
    cluster.stop(node)
    before = file_hashes(node)
    node.start(new)
    expect_unfinished_upgrade(node)
    expect(file_hashes(node) == before, "the data directory has changed")
    node.start(old)


def with_a_member_that_never_returned(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = FixedCluster(stack, [old] * 3, subnet=SUBNET)
    output("tar", "-xzf", ARCHIVE, "-C", cluster.directory)
    *early, late = cluster.nodes
    for node in early:
        node.start()
    cluster.wait_for_protocol(TOO_OLD, *early)
    expect_no_start(cluster, early[0], new)
    late.start()
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
    upgrade_each(cluster, new)
    for key, value in PREPARED.items():
        expect(send(late, f"GET {key}") == value, f"{key} has another value")


def with_a_holder_that_is_down(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = HeldCluster(stack, old)
    cluster.isolate()
    send(cluster.holder, "INCR@eventual journaled")
    expect(cluster.holder.status()["undecided"] == 1, "the write has been resolved")
    cluster.holder.kill()
    expect_no_start(cluster, cluster.majority[0], new)
    cluster.wait_for_protocol(TOO_OLD, *cluster.majority)
    for node in cluster.majority:
        cluster.stop(node)
    for node in cluster.majority:
        node.start(new)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL, *cluster.majority)
    cluster.holder.environment.clear()
    cluster.holder.start(new)
    cluster.wait_for_protocol(NEWEST)
    cluster.converge()
    cluster.check_data()
    expect(send(cluster.nodes[0], "GET journaled") == b"1", "an unresolved write was lost or repeated")


def with_a_running_holder(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = HeldCluster(stack, old)
    chart_check.expect_too_new(new, cluster.holder)
    chart_check.expect_accepted(old, cluster.holder)
    expect_no_start(cluster, cluster.nodes[0], new)
    cluster.wait_for_protocol(TOO_OLD)

    cluster.holder.environment.clear()
    restart(cluster.holder, old)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
    chart_check.expect_accepted(new, cluster.holder)
    upgrade_each(cluster, new)
    cluster.check_data()


def with_a_member_that_starts_later(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = HeldCluster(stack, old)
    for node in cluster.nodes:
        node.kill()
    first, second, holder = cluster.nodes
    first.start(new)
    cluster.wait_for_all("the start", lambda status: not status["ready"], first)
    second.start()
    expect_unfinished_upgrade(first)
    first.start(old)
    holder.start()
    cluster.wait_for_protocol(TOO_OLD)
    cluster.check_data()


def joining_a_held_cluster(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = HeldCluster(stack, old)
    members = list(cluster.nodes)
    joiner = cluster.define(f"--join={members[0].peer_at}", binary=new)
    joiner.start()
    expect_unfinished_upgrade(joiner)
    expect(not (joiner.data / "identity").exists(), "the node has stored an identity")
    cluster.wait_for_protocol(TOO_OLD, *members)

    cluster.holder.environment.clear()
    restart(cluster.holder, old)
    joiner.start(old)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
    upgrade_each(cluster, new)
    cluster.check_data()


def after_a_full_stop(stack: ExitStack, old: Path, new: Path, is_held: bool) -> None:
    cluster = HeldCluster(stack, old)
    for node in cluster.nodes:
        node.kill()
        node.environment = {HOLD: "true"} if is_held else {}
    late, *early = cluster.nodes
    for node in early:
        node.start(new)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL, *early)
    cluster.check_data(*early)
    check_commands(early)
    late.start(new)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL if is_held else NEWEST)
    cluster.check_data()


def with_a_straggler_of_the_previous_release(stack: ExitStack, old: Path, new: Path) -> None:
    """Once a majority has switched, the previous release stops no node."""
    cluster = HeldCluster(stack, old)
    for node in cluster.nodes:
        node.kill()
    late, *early = cluster.nodes
    for node in early:
        node.start(new)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL, *early)
    late.start()
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
    cluster.check_data()


def mixed_bootstrap(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = Cluster(stack, limit_s=WAIT_LIMIT_S)
    for binary in (new, new, old):
        cluster.define("--shards=4", binary=binary)
    cluster.bootstrap()
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
    check_commands(cluster.nodes)
    for status in map(Node.status, cluster.nodes):
        expect(status["protocol"] == PREVIOUS_PROTOCOL, "the protocol has changed before the last node's upgrade")
    upgrade_each(cluster, new)


def bootstrap_with_a_holder(stack: ExitStack, old: Path, new: Path) -> None:
    cluster = Cluster(stack, limit_s=WAIT_LIMIT_S)
    holder = cluster.define(binary=old, environment={HOLD: "true"})
    node = cluster.define(binary=new)
    for member in cluster.nodes:
        member.options += ["--shards=4", "--bootstrap-expect=2", f"--join={holder.peer_at}"]
        member.start()
    expect_unfinished_upgrade(node)

    holder.environment.clear()
    restart(holder, old)
    node.start(old)
    cluster.wait_for_protocol(PREVIOUS_PROTOCOL)


def main(results: Results) -> None:
    options = parse_options(argparse.ArgumentParser(description=__doc__))
    for is_held in (True, False):
        with results.case(f"after a full stop, {'with' if is_held else 'without'} a hold"), ExitStack() as stack:
            after_a_full_stop(stack, options.old, options.new, is_held)
    cases = [
        with_a_member_that_never_returned,
        with_a_holder_that_is_down,
        with_a_running_holder,
        with_a_member_that_starts_later,
        joining_a_held_cluster,
        with_a_straggler_of_the_previous_release,
        mixed_bootstrap,
        bootstrap_with_a_holder,
    ]
    for case in cases:
        with results.case(case.__name__.replace("_", " ")), ExitStack() as stack:
            case(stack, options.old, options.new)


if __name__ == "__main__":
    run_suite(main)
