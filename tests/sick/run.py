"""Gives real nodes a full, hung or slow disk, a starved CPU, a one-way link or too many connections.

Clients of the other nodes must not notice, and `doctor` must name the cause while it lasts. It needs root.

    python3 -m tests.sick.run [PART_OF_A_NAME]
"""

import re
import socket
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path

import redis
from redis.cache import CacheConfig

from tests.lab.cluster import Cluster
from tests.lab.machine import raise_file_limit
from tests.lab.nodes import Node
from tests.lab.processes import output
from tests.lab.resp import Connection
from tests.lab.results import Results, expect, run_suite
from tests.lab.waiting import eventually
from tests.sick import cluster as sick

Fault = Callable[[Node], AbstractContextManager[None]]
READY, STUCK = [200, 200, 200], [503, 503, 200]


def check_frozen_node(nodes: int, fault: Fault, kind: str, *options: str) -> None:
    with sick.start(nodes, *options, volume_mb=400) as cluster:
        healthy, victim, prices = cluster.nodes[0], cluster.victim, [f"price:{number}" for number in range(40)]
        healthy.run(("ACL", "SETUSER", "former", "on", ">secret", "+@all", "~*"), *(("SET", key, "old") for key in prices))
        caches = [redis.Redis(node.host.address, node.ports[0], protocol=3, cache_config=CacheConfig()) for node in cluster.nodes]

        def cached() -> set[object]:
            return {cache.get(key) for cache in caches for key in prices}

        expect(cached() == {b"old"}, "the first reads are wrong")
        with victim.connect() as earlier, fault(victim):
            earlier.require("AUTH", "former", "secret")
            healthy.run(*(("SET", key, "new") for key in prices))
            with healthy.connect() as administrator:
                expect(administrator.do("ACL", "DELUSER", "former") == 1, "the user was not deleted")
                administrator.require("CONFIG", "SET", "maxmemory-policy", "volatile-ttl")
            with victim.connect() as later:
                expect(later.call("AUTH", "former", "secret").is_error, "the deleted user logs in")
            expect(is_closed(earlier), "the deleted user is still connected")
            sick.expect_finding(healthy, kind, f"disk of node {cluster.victim_id}")
            expect(eventually(lambda: sick.probes(victim) == STUCK, sick.ADAPTATION_S), sick.probes(victim))
            expect(sick.probes(healthy) == READY, "a healthy node is not ready")
            expect(eventually(lambda: cached() == {b"new"}, 2), "a cache is stale")
            for node in cluster.nodes:
                for level in ("causal", "eventual"):
                    with node.session(level, 2000) as connection:
                        connection.require_all([("SET", key, "newer") for key in prices])
            expect(eventually(lambda: cached() == {b"newer"}, 2), "a cache is stale again")
        sick.expect_no_findings(healthy)
        expect(sick.probes(victim) == READY, "the node is not ready again")


def is_closed(connection: Connection) -> bool:
    try:
        connection.call("SET", "graffiti", 1)
    except OSError:
        return True
    return False


def test_a_full_disk_freezes_no_user_or_cache() -> None:
    check_frozen_node(3, sick.full_disk, "disk_full")


def test_a_hung_disk_freezes_no_user_or_cache() -> None:
    check_frozen_node(3, sick.hung_disk, "disk_stalled")


def test_a_hung_disk_among_five_nodes_with_two_workers() -> None:
    check_frozen_node(5, sick.hung_disk, "disk_stalled", "--cores=2")


def check_slow_node(fault: Fault, kind: str, *parts: str) -> None:
    with sick.start(3) as cluster, ExitStack() as stack:
        healthy, victim = cluster.nodes[0], cluster.victim
        load = sick.Load(stack, cluster.majority)
        time.sleep(3)
        with fault(victim):
            sick.expect_finding(healthy, kind, f"node {cluster.victim_id}", *parts)
            expect(eventually(lambda: dict(leads(healthy))[cluster.victim_id] == 0, sick.ADAPTATION_S), leads(healthy))
            load.errors.clear()
            time.sleep(3)
            expect(not load.errors, load.errors[:3])
            expect(sick.probes(victim) == READY, "a slow node is not ready")
        sick.expect_no_findings(healthy)


def leads(node: Node) -> list[tuple[int, int]]:
    return [(member["id"], member["leads"]) for member in node.status()["nodes"]]


def test_a_slightly_slow_disk_is_named() -> None:
    check_slow_node(lambda node: sick.slow_disk(node, 20), "disk_slow")


def test_a_very_slow_disk_is_named_and_stays_ready() -> None:
    check_slow_node(lambda node: sick.slow_disk(node, 2000), "disk_stalled")


def test_a_disk_that_is_slow_in_bursts_is_named() -> None:
    check_slow_node(sick.disk_bursts, "disk_slow")


def test_a_starved_cpu_is_named() -> None:
    check_slow_node(sick.starved_cpu, "cpu_starved")


def terms(cluster: Cluster) -> list[int]:
    return [shard["local"]["term"] for shard in cluster.nodes[0].status()["shards"]]


def test_leaders_stay_if_all_disks_are_slow() -> None:
    with sick.start(3) as cluster, ExitStack() as stack:
        sick.Load(stack, cluster.nodes)
        time.sleep(5)
        before = terms(cluster)
        with ExitStack() as faults:
            for node, fsync_ms in zip(cluster.nodes, (400, 900, 1100), strict=True):
                faults.enter_context(sick.slow_disk(node, fsync_ms))
            sick.expect_finding(cluster.nodes[0], "disk_slow")
            time.sleep(15)
            expect(all(sick.probes(node) == READY for node in cluster.nodes), "a node is not ready")
            expect(terms(cluster) == before, f"leaders have moved: {before}, {terms(cluster)}")
        sick.expect_no_findings(cluster.nodes[0])


def test_nodes_stay_ready_if_all_disks_are_full() -> None:
    with sick.start(3, volume_mb=400) as cluster:
        cluster.nodes[0].run(("MSET", "kept", 1, "deleted", 1))
        with sick.full_disk(*cluster.nodes):
            cluster.wait_for_all("full disks", lambda status: status["disk"] != "ok")
            time.sleep(5)
            before = terms(cluster)
            for node in cluster.nodes:
                expect(sick.probes(node) == READY, f"{node.name} is not ready")
                expect(node.run(("GET", "kept")) == b"1", "a read is wrong")
            expect(cluster.nodes[0].run(("DEL", "deleted")) == 1, "a deletion has failed")
            time.sleep(10)
            expect(terms(cluster) == before, "leaders keep moving")


def test_a_node_that_receives_nothing_counts_as_down() -> None:
    with sick.start(3) as cluster:
        healthy = cluster.majority[0]
        for node in cluster.majority:
            output(node.binary, "fault", "oneway", node.status()["node"], cluster.victim_id, f"--at={healthy.at}")
        sick.expect_finding(healthy, "node_down", f"node {cluster.victim_id}")
        with healthy.connect() as administrator:
            administrator.require("ACL", "SETUSER", "clerk", "on")
        cluster.heal()
        sick.expect_no_findings(healthy)


def leak(stack: ExitStack, node: Node, count: int, ports: int = 1) -> None:
    for number in range(count):
        connection = stack.enter_context(socket.socket())
        connection.setblocking(False)
        connection.connect_ex((node.host.address, node.ports[number % ports]))
        time.sleep(0.002)


def test_leaked_connections_are_named() -> None:
    with sick.start(3, "--max-clients=100") as cluster:
        healthy, victim = cluster.nodes[0], cluster.victim
        with ExitStack() as leaked:
            leak(leaked, victim, 92)
            sick.expect_finding(healthy, "connections_high", f"node {cluster.victim_id}", among="notes")
            expect(healthy.cli("doctor").returncode == 0, "no client is rejected yet")
            leak(leaked, victim, 10)
            sick.expect_finding(healthy, "connections_full", f"node {cluster.victim_id}", f"from {victim.host.address}")
            done = victim.cli("doctor")
            expect("max number of clients" in done.stderr, done)
        sick.expect_no_findings(healthy)


def test_a_lack_of_descriptors_is_named() -> None:
    with sick.start(3) as cluster:
        healthy, pid = cluster.nodes[0], cluster.victim.process.pid
        with ExitStack() as leaked:
            output("prlimit", f"--pid={pid}", "--nofile=100:")
            leak(leaked, cluster.victim, 120)
            sick.expect_finding(healthy, "descriptors_exhausted", f"node {cluster.victim_id}")
        sick.expect_no_findings(healthy)


def test_clients_leave_the_log_its_descriptors() -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, limit_s=60)
        node = cluster.define(wrapper=("prlimit", "--nofile=200"))
        cluster.bootstrap()
        first = stack.enter_context(node.connect())
        leak(stack, node, 600, ports=2)
        for number in range(100):
            first.require("SET", f"value:{number}", bytes(200_000))
        expect("Too many open files" not in node.log.read_text(), node.process)
        expect(b"200 file descriptors" in first.do("QUARTET", "DOCTOR"), "the limit is not named")


def test_a_stalled_subscriber_shows_its_backlog() -> None:
    with sick.start(1) as cluster, cluster.nodes[0].connect() as subscriber, cluster.nodes[0].connect() as publisher:
        subscriber.require("CLIENT", "SETNAME", "sleeper")
        subscriber.require("SUBSCRIBE", "news")
        publisher.require_all([("PUBLISH", "news", bytes(100_000))] * 200)
        backlog = int(re.findall(rb"name=sleeper .* omem=(\d+)", publisher.do("CLIENT", "LIST"))[0])
        expect(backlog > 5_000_000, backlog)
        expect(int(publisher.info("clients", "client_recent_max_output_buffer")) > 5_000_000, "no largest buffer")
        expect(int(publisher.info("memory", "mem_clients_normal")) > 5_000_000, "no memory of clients")
        expect(publisher.info("clients", "pubsub_clients") == "1", "no subscriber")
        publisher.require_all([("PUBLISH", "news", bytes(100_000))] * 300)
        expect(publisher.info("stats", "client_output_buffer_limit_disconnections") == "1", "no disconnection")
        expect(cluster.nodes[0].metric("slow_reader_disconnections_total") == 1, "no metric")
        expect("name=sleeper" in cluster.nodes[0].log.read_text(), "the log has no name")
        sick.expect_finding(cluster.nodes[0], "slow_reader", among="notes")


def test_time_is_the_clock_by_which_keys_expire() -> None:
    library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))
    with sick.start(3) as cluster:
        for offset_s in ("-90", "+90"):
            cluster.stop(cluster.victim)
            cluster.victim.start(LD_PRELOAD=str(library), FAKETIME=offset_s, DONT_FAKE_MONOTONIC="1")
            cluster.wait_for_all("the wrong clock to be found", lambda status: status["clock"] == "wrong", cluster.victim)
            with cluster.victim.connect() as connection:
                connection.require("SET", "lease", "me", "EXAT", int(connection.do("TIME")[0]) + 30)
                expect(25 <= connection.do("TTL", "lease") <= 30, connection.do("TTL", "lease"))


def test_the_automatic_memory_limit_needs_no_meminfo() -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, limit_s=60)
        hidden = ("unshare", "--mount", "sh", "-c", 'mount -t proc -o subset=pid proc /proc && test ! -e /proc/meminfo && exec "$@"', "sh")
        node = cluster.define("--memory-limit=auto", wrapper=hidden)
        cluster.bootstrap()
        with node.connect() as connection:
            total = int(connection.info("memory", "total_system_memory"))
        expect(0 < node.status()["memory_limit_bytes"] <= total / 2, total)


def main(results: Results) -> None:
    raise_file_limit()
    results.run_tests(globals(), lambda test: test(), " ".join(sys.argv[1:]))


if __name__ == "__main__":
    run_suite(main)
