"""Weak writes at a node of which one worker runs a slow script."""

import json
from itertools import count
from pathlib import Path
from select import select

from tests.lab import LIMIT_S, Cluster, Node, wait_for, words

from .rig import require, start

WORKERS = 4
# The last worker has the first quarter of the shards, and the one before it the second quarter.
BUSY_SHARDS, OTHER_SHARDS = range(8), range(8, 16)
# It ends when it has used up its budget.
SLOW_SCRIPT = "while true do end"


def key_in(node: Node, shards: range) -> str:
    with node.session() as client:
        keys = (f"key:{number}" for number in count())
        return next(key for key in keys if json.loads(client.require("QUARTET", "WHERE", key).data)["shard"] in shards)


def leader_of(rig: Cluster, key: str) -> Node:
    def are_balanced() -> bool:
        leaders = [shard["leader"] for shard in rig.nodes[0].status()["shards"]]
        return sorted(map(leaders.count, set(leaders) - {None})) == [10, 11, 11]

    wait_for("balanced leaders", are_balanced)
    with rig.nodes[0].session() as client:
        client.require("GET", key)
        leader = json.loads(client.require("QUARTET", "WHERE", key).data)["leader"]
    return next(node for node in rig.nodes if node.status()["node"] == leader)


def thread_seconds(node: Node) -> dict[Path, float]:
    return {it: int(it.read_text().split()[0]) / 1e9 for it in Path(f"/proc/{node.process.pid}/task").glob("*/schedstat")}


def write_during_script(has_own_writes: bool) -> None:
    with start([f"--cores={WORKERS}"] * 3) as rig:
        busy_key, key = key_in(rig.nodes[0], BUSY_SHARDS), key_in(rig.nodes[0], OTHER_SHARDS)
        node = leader_of(rig, busy_key)
        peers = [other for other in rig.nodes if other is not node]
        script, reader, *clients = (rig.stack.enter_context(at.session()) for at in [node, peers[0], *[node] * WORKERS])
        reader.require("SET", key, 0)
        if has_own_writes:
            # The script then begins before this write is resolved.
            for other in peers:
                script.require("QUARTET", "FAULT", "DELAY", 25, node.status()["node"], other.status()["node"])
            clients[0].require("SET@eventual", f"{{{busy_key}}}:other", 1)
        before = thread_seconds(node)
        script.send([words("EVAL", SLOW_SCRIPT, 1, busy_key)])
        wait_for("the script", lambda: any(used > before.get(thread, 0) + 0.2 for thread, used in thread_seconds(node).items()))

        # One of these clients belongs to the busy worker.
        for client in clients:
            client.send([words("PING")])
        answered, _, _ = select([it.socket for it in clients], [], [], LIMIT_S)
        client = next(it for it in clients if it.socket in answered)
        client.read()

        steps = [("SET@eventual", "OK"), ("GET@eventual", "1"), ("INCR", "2"), ("INCR@causal", "3"), ("GET@causal", "3"), ("GET", "3")]
        # A strong write of a causal session needs the node's watermark.
        steps.append(("INCR@eventual" if has_own_writes else "INCR", "4"))
        for command, expected in steps:
            reply = client.require(command, key, *([1] if expected == "OK" else []))
            require(reply.data.decode() == expected, f"{command} returns {reply}")
        wait_for("replication", lambda: reader.require("GET@eventual", key).data == b"4")
        require(not select([script.socket], [], [], 0)[0], "the script still runs after these replies, and after another node has the writes")


def pass_a_busy_worker() -> None:
    write_during_script(has_own_writes=False)


def pass_a_busy_worker_that_has_weak_writes() -> None:
    write_during_script(has_own_writes=True)


CASES = [pass_a_busy_worker, pass_a_busy_worker_that_has_weak_writes]
