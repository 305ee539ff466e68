"""Checks that real histories are linearizable while holders of read leases fail, and during an upgrade.

    python3 -m tests.holders.run [PART_OF_A_NAME]

Counters decide when a step is over. A case fails if the leaders keep refusing leases to a node.

A fault counts only if its victim has served 60 % of the reads of the shards that it follows, and
commits then wait for it. Run the suite with CPU time to spare.
"""

import random
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial

from tests.lab import PREVIOUS_PROTOCOL, Cluster, Connection, Node, Results, expect, frozen, memory_directory, quartet_binary
from tests.lab import LIMIT_S, eventually, released_binary, run_suite, start_cluster, wait_for
from tests.lab.processes import stdout_of

from .history import KEYS, READ_DEADLINE_MS, History
from .leases import Reads, figures, is_refused, reads_at, waited_s

Fault = Callable[[Node], AbstractContextManager[None]]

# How many faults of a case must delay a commit, and how many it may cause for that.
HITS, MOST_FAULTS = 3, 15
# A healthy holder does not delay the commits of a few writes by this much.
HIT_S = 0.03
# Before each fault, its victim must serve this share of so many reads of the shards that it follows.
LOCAL_SHARE, WINDOW_READS = 0.6, 300
# The operations in each phase of the upgrade, and after the last fault.
PHASE_OPERATIONS = 2000
VIOLATION = 6


@contextmanager
def killed(node: Node) -> Iterator[None]:
    node.kill()
    yield
    node.start()


def paused(node: Node) -> AbstractContextManager[None]:
    return frozen(node.process.pid)


@contextmanager
def cut_off(node: Node) -> Iterator[None]:
    node.run(("QUARTET", "FAULT", "ISOLATE", node.status()["node"]))
    yield
    node.run(("QUARTET", "FAULT", "HEAL"))


def next_reads(node: Node) -> Reads:
    before = reads_at([node])
    wait_for(f"reads at {node.name}", lambda: reads_at([node]).since(before).total >= WINDOW_READS)
    return reads_at([node]).since(before)


def wait_for_local_reads(node: Node, leaders: Sequence[Node]) -> None:
    if eventually(lambda: next_reads(node).local_share >= LOCAL_SHARE, LIMIT_S):
        return
    expect(eventually(partial(is_refused, leaders, node.status()["node"]), 5), f"{node.name} forwards its reads: {figures(node)}")
    raise AssertionError(f"{node.name} keeps delaying writes, and gets no leases")


def wait_for_operations(history: History) -> None:
    goal = len(history) + PHASE_OPERATIONS
    wait_for("further operations", lambda: len(history) >= goal)


def overwrite(history: History, connections: Sequence[Connection]) -> None:
    """Writes all keys at once, so that none waits for the failover of another."""

    def write(connection: Connection, key: str) -> None:
        wait_for(f"a write of {key}", partial(history.write, connection, key), ignoring=())

    with ThreadPoolExecutor(len(KEYS)) as pool:
        list(pool.map(write, connections, KEYS))


def strike(cluster: Cluster, history: History, fault: Fault, victim: Node, level: str = "linearizable") -> bool:
    """Overwrites all keys while a holder has the fault, and then reads them there.

    Returns whether commits have waited for the victim, which shows that its leases were still valid.
    """
    others, victim_id = [node for node in cluster.nodes if node is not victim], victim.status()["node"]
    with ExitStack() as stack:
        # A forwarded read would delay the later ones of its connection.
        idle = {key: stack.enter_context(victim.session(level, READ_DEADLINE_MS)) for key in KEYS}
        writers = [stack.enter_context(random.choice(others).session()) for _ in KEYS]
        wait_for_local_reads(victim, others)
        before_s = waited_s(others, victim_id)
        wait_for(f"leases at {victim.name}", lambda: figures(victim)["leases"])
        with fault(victim):
            overwrite(history, writers)
            is_hit = waited_s(others, victim_id) - before_s >= HIT_S
            # A paused node finds these reads as soon as it continues.
            replies = [history.send_reads(idle[key], [key]) for key in KEYS if fault is not killed]
            while fault is cut_off and replies:
                replies.pop()()
        for receive in replies:
            receive()
    cluster.wait_until_ready()
    print(f"{victim.name} was {fault.__name__}, and commits have {'' if is_hit else 'not '}waited for it", flush=True)
    return is_hit


def strike_holders(cluster: Cluster, history: History, fault: Fault, hits: int) -> None:
    for number in range(MOST_FAULTS):
        # The clients read few shards, so a node may lead all of them. Its turn then passes.
        victim = cluster.nodes[number % len(cluster.nodes)]
        hits -= follows_a_key(victim) and strike(cluster, history, fault, victim)
        if not hits:
            return
    raise AssertionError(f"too few of {MOST_FAULTS} faults have delayed a commit")


def follows_a_key(node: Node) -> bool:
    status = node.status()
    led = [range(it["first_slot"], it["last_slot"] + 1) for it in status["shards"] if it["leader"] == status["node"]]
    slots = [node.run(("CLUSTER", "KEYSLOT", key)) for key in KEYS]
    return any(all(slot not in shard for shard in led) for slot in slots)


@contextmanager
def recorded(cluster: Cluster) -> Iterator[History]:
    """Runs clients at every node. Their history must be linearizable."""
    history = History()
    try:
        with history.readers(cluster.nodes), history.writers(cluster.nodes):
            yield history
            wait_for_operations(history)
    finally:
        stdout_of(history.check(cluster.directory / "history"))
    share = reads_at(cluster.nodes).local_share
    print(f"{len(history)} operations; since their last start, followers have served {share:.0%} of their reads")


def check_fault(fault: Fault, nodes: int, workers: int) -> None:
    with start_cluster([f"--cores={workers} --replicas={nodes}"] * nodes) as cluster, recorded(cluster) as history:
        strike_holders(cluster, history, fault, HITS)


def test_a_stale_read_at_the_victim_fails_the_check() -> None:
    """Eventual reads that are recorded as linearizable stand in for a lease that lasts too long."""
    with start_cluster(["--cores=1"] * 3) as cluster:
        history = History()
        with history.readers(cluster.nodes):
            strike(cluster, history, cut_off, next(filter(follows_a_key, cluster.nodes)), "eventual")
        done = history.check(cluster.directory / "history")
        expect(done.returncode == VIOLATION, done)


def test_leases_continue_through_a_rolling_upgrade() -> None:
    with ExitStack() as stack:
        cluster = Cluster(stack, memory_directory())
        for _ in range(3):
            cluster.define("--allow-faults", binary=released_binary())
        cluster.bootstrap()
        cluster.wait_for_protocol(PREVIOUS_PROTOCOL)
        history, order = stack.enter_context(recorded(cluster)), random.sample(cluster.nodes, 3)
        for count, node in enumerate(order, 1):
            cluster.stop(node)
            node.start(quartet_binary())
            cluster.wait_until_ready()
            if count < len(order):
                wait_for_operations(history)
                expect(all(it.status()["protocol"] == PREVIOUS_PROTOCOL for it in order), "the protocol has changed too early")
        cluster.wait_for_newest_protocol()
        for fault in (killed, paused, cut_off):
            strike_holders(cluster, history, fault, 1)


def main(results: Results) -> None:
    tests = {
        f"test_holders_are_{fault.__name__}_among_{nodes}_nodes": partial(check_fault, fault, nodes, workers)
        for nodes, workers in ((3, 1), (5, 3))
        for fault in (killed, paused, cut_off)
    }
    results.run_tests(tests | globals(), lambda test: test(), " ".join(sys.argv[1:]))


if __name__ == "__main__":
    run_suite(main)
