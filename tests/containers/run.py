"""Runs nodes in small containers, whose memory the kernel limits (docs/operations/sizing.md).

Needs QUARTET_BIN, root, and a TMPDIR on a disk: files in memory would count toward the limits.

Use a release build. The suite creates control groups of 200 MiB below its own. In CI, the
end-to-end tests `memory::default_limit` check the same rules.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.lab import MIB, Cluster, Node, Results, attempt, eventually, expect, quartet_binary, released_binary, run_suite, stdout_of, wait_for

from .cgroups import Container

MEMORY_BYTES = 200 * MIB
DEFAULT_LIMIT_BYTES = MEMORY_BYTES // 2
VALUE = os.urandom(16_000)
PIPELINE = 100
KEPT = [f"user:{number}" for number in range(1_000)]


class Machines:
    """Containers, each of which runs one process at a time. None may kill its process."""

    def __init__(self, stack: ExitStack, count: int) -> None:
        self.stack = stack
        self.containers = [Container(stack, MEMORY_BYTES) for _ in range(count)]

    def cluster(self, count: int, *options: str, binary: Path | None = None) -> Cluster:
        """Defines nodes in the first containers."""
        cluster = Cluster(self.stack, limit_s=120)
        for container in self.containers[:count]:
            cluster.define(*options, wrapper=container.wrapper, binary=binary or quartet_binary())
        return cluster

    def restore(self, old: Cluster, node: Node, *options: str) -> None:
        """Runs in the container of the new node."""
        directories = [it.data for it in old.nodes]
        stdout_of(attempt(*node.wrapper, node.binary, "restore", *directories, "--data", node.data, *options, limit_s=600))


@contextmanager
def machines(count: int = 3) -> Iterator[Machines]:
    with ExitStack() as stack:
        yield (all_machines := Machines(stack, count))
        kills = [container.kills() for container in all_machines.containers]
        expect(not any(kills), f"the kernel has killed processes: {kills}")


def names(prefix: str, size_bytes: int) -> list[str]:
    return [f"{prefix}{number}" for number in range(size_bytes // len(VALUE))]


def write(node: Node, keys: Sequence[str], database: int = 0) -> list[str]:
    """Stops after the first pipeline that has errors, and returns those."""
    with node.session(database=database) as client:
        for start in range(0, len(keys), PIPELINE):
            replies = client.pipeline([("SET", key, VALUE) for key in keys[start : start + PIPELINE]])
            if errors := [reply.data.decode() for reply in replies if reply.is_error]:
                return errors
    return []


def expect_values(node: Node, keys: Sequence[str], database: int = 0) -> None:
    with node.session(database=database) as client:
        for start in range(0, len(keys), PIPELINE):
            replies = client.require_all([("GET", key) for key in keys[start : start + PIPELINE]])
            expect(all(reply.data == VALUE for reply in replies), f"{node.name} lacks a value from {keys[start]} on")


def expect_full(node: Node, prefix: str) -> None:
    errors = write(node, names(prefix, 2 * MEMORY_BYTES))
    expect(errors and all(error.startswith("OOM ") for error in errors), errors[:3])


def test_growing_data_gets_oom_and_the_nodes_restart_with_their_limit() -> None:
    with machines() as hosts:
        (cluster := hosts.cluster(3)).bootstrap()
        first = cluster.nodes[0]
        expect_full(first, "log:")
        expect("the default memory limit applies" in (error := write(first, ["one more"])[0]), error)
        expect("the memory limit is 100.0 MiB, which is the default" in first.log.read_text(), first.process)
        expect("default memory limit of 100.0 MiB" in (report := first.cli("doctor").stdout), report)
        # The others keep entries for an absent node, and send it snapshots when it returns.
        cluster.victim.kill()
        replaced = names("log:", DEFAULT_LIMIT_BYTES // 2)
        for _ in range(3):
            expect_values(first, replaced[:PIPELINE])
            first.run(*(("DEL", key) for key in replaced))
            expect(not (errors := write(first, replaced[: -2 * PIPELINE])), errors[:3])
        cluster.resume(cluster.victim)
        cluster.wait_for_replicas()
        stdout_of(first.cli("backup", cluster.directory / "backups", limit_s=600))
        for node in cluster.nodes:
            node.process.running().end()
        for node in cluster.nodes:
            node.start()
        cluster.wait_until_ready()
        expect_full(first, "more:")
        expect(all(node.status()["memory_limit_bytes"] == DEFAULT_LIMIT_BYTES for node in cluster.nodes), "a node has lost its limit")


def test_a_nearly_full_cluster_keeps_accepting_writes_through_an_upgrade_and_a_rollback() -> None:
    with machines() as hosts:
        (cluster := hosts.cluster(3, binary=released_binary())).bootstrap()
        first = cluster.nodes[0]
        keys = names("log:", DEFAULT_LIMIT_BYTES * 11 // 10)
        before, after = keys[: len(keys) * 3 // 4], keys[len(keys) * 3 // 4 :]
        expect(not write(first, before), "the previous release has a limit")
        for node in cluster.nodes:
            cluster.stop(node)
            node.start(quartet_binary(), QUARTET_HOLD_UPGRADE="true")
            cluster.wait_until_ready()
        expect(not (errors := write(first, after)), errors[:3])
        expect((report := first.cli("doctor").stdout).count("[memory_exempt]") == 3, report)
        cluster.stop(cluster.victim)
        cluster.victim.start(released_binary())
        cluster.wait_until_ready()
        expect_values(cluster.victim, keys)
        first.run(("CONFIG", "SET", "maxmemory", DEFAULT_LIMIT_BYTES))
        expect_full(first, "more:")


def test_a_node_without_the_default_limit_does_not_draw_the_replicas_of_the_others() -> None:
    with machines(4) as hosts:
        (cluster := hosts.cluster(4, "--replicas=1", binary=released_binary())).bootstrap()
        # Each node gets 8 shards, which fill 60% of the limit of the majority.
        expect(not write(cluster.nodes[0], names("log:", 4 * 4 * MIB * 6 // 10)), "the previous release has a limit")

        def upgrade(node: Node, limit_bytes: int) -> None:
            cluster.stop(node)
            node.options.append(f"--share-memory={DEFAULT_LIMIT_BYTES // limit_bytes}")
            node.start(quartet_binary())
            cluster.wait_until_ready()

        def expect_balance() -> None:
            expect(not eventually(lambda: len(cluster.victim.applied()) > 10, 10), f"{cluster.victim.name} has drawn replicas")

        for node in cluster.majority:
            upgrade(node, 4 * MIB)
        expect_balance()
        upgrade(cluster.victim, 2 * MIB)
        expect(cluster.victim.status()["memory_limit_source"] == "exempt", cluster.victim.process)
        expect_balance()


def overfilled(hosts: Machines, keys: Sequence[str], database: int = 0) -> Cluster:
    """A stopped cluster that has `KEPT` and these keys, which it got outside its containers."""
    cluster = Cluster(hosts.stack, limit_s=120)
    for _ in range(3):
        cluster.define("--memory-limit=0")
    cluster.bootstrap()
    expect(not write(cluster.nodes[0], KEPT, database) and not write(cluster.nodes[0], keys, database), "a write has failed")
    for node, container in zip(cluster.nodes, hosts.containers, strict=False):
        node.kill()
        node.wrapper = container.wrapper
    return cluster


def grow(cluster: Cluster, replicas: int) -> None:
    """Starts the restored first node, and lets the others join it."""
    first, *others = cluster.nodes
    cluster.resume(first)
    for node in others:
        node.options.append(f"--join={first.peer_at}")
        cluster.resume(node)

    def is_placed() -> bool:
        shards = first.status()["shards"]
        has_moved = all(len(it["replicas"]) == replicas and not it["followers"] and not it["next"] for it in shards)
        return has_moved and all(len(node.applied()) >= len(shards) * replicas // len(cluster.nodes) for node in cluster.nodes)

    wait_for("the replicas to move", is_placed)
    cluster.converge()


def test_nodes_that_cannot_load_their_data_say_so_and_a_restore_leaves_keys_out() -> None:
    with machines() as hosts:
        old = overfilled(hosts, names("log:", MEMORY_BYTES))
        for node in old.nodes:
            node.start()
            expect(node.process.wait(120) == 2 and "cannot load the data" in node.log.read_text(), node.process)
        new = hosts.cluster(3)
        hosts.restore(old, new.nodes[0], "--without-prefix", "log:")
        grow(new, replicas=3)
        expect(not write(new.nodes[1], ["log:0"]), "the new cluster rejects writes")
        for node in new.nodes:
            expect_values(node, KEPT)
            expect(node.status()["keys"] >= len(KEPT) and node.run(["DBSIZE"]) == len(KEPT) + 1, f"{node.name} has other keys")


def test_a_restore_leaves_keys_out_of_one_database_that_has_filled_a_node() -> None:
    with machines() as hosts:
        # One shard has all of it. A node without a limit is killed at about this size.
        old = overfilled(hosts, names("log:", MEMORY_BYTES * 7 // 10), database=1)
        new = hosts.cluster(1)
        hosts.restore(old, new.nodes[0], "--without-prefix", "log:")
        new.resume(new.nodes[0])
        expect_values(new.nodes[0], KEPT, database=1)


def test_data_that_no_node_can_load_moves_in_parts_to_more_nodes() -> None:
    with machines(4) as hosts:
        keys = names("log:", MEMORY_BYTES)
        old = overfilled(hosts, keys)
        new = hosts.cluster(3)
        hosts.restore(old, new.nodes[0], "--slots=0-0", "--replicas=1")
        grow(new, replicas=1)
        for slots in ("1-5460", "5461-10922", "10923-16383"):
            part = Cluster(hosts.stack, limit_s=120)
            node = part.define(wrapper=hosts.containers[3].wrapper)
            hosts.restore(old, node, f"--slots={slots}")
            part.resume(node)
            (file := part.directory / "export").write_text(stdout_of(node.cli("export", limit_s=600)))
            stdout_of(new.nodes[0].cli("import", file, limit_s=600))
            part.stop(node)
        expect_values(new.nodes[0], [*KEPT, *keys])


def main(results: Results) -> None:
    results.run_tests(globals(), lambda test: test(), *sys.argv[1:2])


if __name__ == "__main__":
    run_suite(main)
