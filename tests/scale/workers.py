"""Nodes with eight workers: monitoring during a slow script, a crowd of clients, and the cost of rest.

With QUARTET_BASELINE_BIN, `idle_nodes` also requires at most half the CPU time of that binary. This needs a free CPU:
nodes that wait for one skip ticks, and all use the same share.
"""

import json
import os
import re
import select
import time
from contextlib import ExitStack
from pathlib import Path

from tests.lab import Connection, Node, frozen, quartet_binary, raise_file_limit, wait_for, words

from .rig import names, require, start

WORKERS, SHARDS = 8, 32
OPTIONS = f"--cores={WORKERS} --shards={SHARDS}"
SLOW_SCRIPT = "for i = 1, 1e12 do end"
ROUTINE = ["INFO all", "CLUSTER INFO", "CLUSTER NODES", "CONFIG GET *", "SLOWLOG GET", "LATENCY LATEST", "MEMORY STATS", "SENTINEL MASTERS"]
PAGES = ["/metrics", "/readyz", *(f"/admin/{page}" for page in ("status", "members", "nodes", "activity", "slowlog", "doctor"))]


def threads(node: Node) -> list[Path]:
    return list(Path(f"/proc/{node.process.pid}/task").iterdir())


def worker_seconds(node: Node, worker: int) -> float:
    thread = next(it for it in threads(node) if (it / "comm").read_text() == f"quartet-core-{worker}\n")
    return int((thread / "schedstat").read_text().split()[0]) / 1e9


def has_reply(connection: Connection) -> bool:
    return bool(select.select([connection.socket], [], [], 0)[0])


def clients_by_worker(stack: ExitStack, node: Node) -> dict[int, Connection]:
    clients = [stack.enter_context(node.session()) for _ in range(2 * WORKERS)]
    return {(int(client.require("CLIENT", "ID").data) >> 16) % WORKERS: client for client in clients}


def keys_by_worker(node: Node) -> dict[int, str]:
    """Keys of shards that this node leads. The first worker has no shard."""
    me = node.status()["node"]
    with node.connect(database=0) as client:
        places = {key: json.loads(client.require("QUARTET", "WHERE", key).data) for key in names(200)}
    return {WORKERS - 1 - place["shard"] * (WORKERS - 1) // SHARDS: key for key, place in places.items() if place["leader"] == me}


def monitoring_during_a_slow_script() -> None:
    with start([OPTIONS] * 3) as cluster, ExitStack() as stack:
        node, other, _ = cluster.nodes
        wait_for("balanced leaders", lambda: all(member["leads"] in (10, 11) for member in node.status()["nodes"]))
        keys, clients = keys_by_worker(node), clients_by_worker(stack, node)
        remote = stack.enter_context(other.session())
        worker, slow_key = keys.popitem()
        script = clients.pop(worker)
        monitor, operator, lister, *_ = clients.values()
        script.send([words("EVAL", SLOW_SCRIPT, 1, slow_key)])

        def is_running() -> bool:
            """A missing reply alone would not show it: that of a script that has ended takes a moment."""
            before = worker_seconds(node, worker)
            wait_for("the script", lambda: has_reply(script) or worker_seconds(node, worker) > before + 0.2)
            return not has_reply(script)

        def others_proceed(after: str) -> None:
            for key in keys.values():
                remote.require("INCR", key)
            remote.require("PUBLISH", "news", "hello")
            require(keys and is_running(), f"after {after}, writes of {len(keys)} other workers and PUBLISH complete during the script")

        require(is_running(), "a script occupies one worker")
        monitor.send([words(*line.split()) for line in ROUTINE])
        others_proceed("INFO was sent")
        require(not any(monitor.read().is_error for _ in ROUTINE), f"{len(ROUTINE)} routine commands succeed")
        operator.send([words("CLIENT", "KILL", "TYPE", "pubsub")])
        lister.send([words("CLIENT", "LIST")])
        for page in PAGES:
            node.get(page)
        require('"error"' not in other.get("/admin/nodes"), "another node gets the status")
        others_proceed(f"{len(PAGES)} pages were served and CLIENT KILL was sent")
        script.read()
        require(operator.read().data == b"0" and lister.read().data.count(b"\n") == 2 * WORKERS, "CLIENT KILL and LIST complete afterwards")


def a_change_between_slow_scripts() -> None:
    """Two workers run one slow script after another, so at no moment are all workers free."""
    with start([f"{OPTIONS} --script-budget=60000000"]) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        keys, clients = keys_by_worker(node), clients_by_worker(stack, node)
        scripts = {clients[worker]: words("EVAL", SLOW_SCRIPT, 1, keys[worker]) for worker in (1, 2)}
        for client, script in scripts.items():
            client.send([script])
        completed = 0
        while completed < 40 and not has_reply(clients[3]):
            select.select([client.socket for client in (*scripts, clients[3])], [], [])
            for client in filter(has_reply, scripts):
                client.read()
                client.send([scripts[client]])
                if (completed := completed + 1) == 1:
                    clients[3].send([words("CONFIG", "SET", "timeout", 0)])
        require(completed < 40 and clients[3].read().data == b"OK", f"CONFIG SET completes after {completed} scripts")


def a_crowd_sends_info() -> None:
    count = 9_900
    raise_file_limit()
    with start([OPTIONS]) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        clients = [stack.enter_context(node.connect()) for _ in range(count)]
        wait_for("all clients", lambda: int(clients[0].info("clients", "connected_clients")) == count)
        before = node.process.cpu_s()
        # The node finds all requests at once, however fast this program sends them.
        with frozen(node.process.pid):
            for client in clients:
                client.send([words("INFO")])
        complete = sum(f"connected_clients:{count}\r".encode() in client.read().data for client in clients)
        require(complete == count, f"{complete} replies count all clients, and took {node.process.cpu_s() - before:.1f} s of CPU time")
        rounds = node.metric("statistics_rounds_total")
        require(rounds <= count / 20, f"they shared {rounds:.0f} rounds")


def usage(nodes: list[Node]) -> tuple[float, float]:
    """The CPU seconds and the wake-ups of the average node."""
    statuses = "".join((thread / "status").read_text() for node in nodes for thread in threads(node))
    wake_ups = sum(map(int, re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", statuses)))
    return sum(node.process.cpu_s() for node in nodes) / len(nodes), wake_ups / len(nodes)


def idle_nodes() -> None:
    with ExitStack() as stack:
        binaries = [quartet_binary(), *([Path(path)] if (path := os.environ.get("QUARTET_BASELINE_BIN")) else [])]
        clusters = [stack.enter_context(start([OPTIONS] * 3, binary=binary)).nodes for binary in binaries]
        time.sleep(15)  # the leaders are balanced, and the groups fall asleep
        began, before = time.monotonic(), [usage(nodes) for nodes in clusters]
        time.sleep(20)
        after, span = [usage(nodes) for nodes in clusters], time.monotonic() - began
    (cpu, wake_ups), *baselines = [((new[0] - old[0]) / span, (new[1] - old[1]) / span) for old, new in zip(before, after, strict=True)]
    require(wake_ups <= 500, f"a node wakes {wake_ups:.0f} times a second, and uses {cpu:.1%} of a CPU")
    for its_cpu, its_wake_ups in baselines:
        require(cpu <= its_cpu / 2, f"that is {cpu / its_cpu:.2f} times the baseline's {its_cpu:.1%}, which wakes {its_wake_ups:.0f} times")


CASES = [monitoring_during_a_slow_script, a_change_between_slow_scripts, a_crowd_sends_info, idle_nodes]
