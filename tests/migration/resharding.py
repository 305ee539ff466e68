"""Cases in which a source cluster moves slots during the migration."""

import re
from pathlib import Path

from tests.differential import topologies
from tests.lab import Connection, Process, free_port, repeating, words

from .rig import Rig, contents, until, url

KEYS = [f"key:{number}" for number in range(3_000)]


def address(node: Connection) -> str:
    return url(node).removeprefix("redis://")


def cluster_tool(rig: Rig, *arguments: object) -> None:
    program = Path(rig.program)
    rig.ended(rig.spawn(program.with_name(program.name.replace("server", "cli")), "--cluster", *arguments, "--cluster-yes"))


def move(rig: Rig, giver: Connection, taker: Connection, slots: int) -> None:
    """Moves the lowest slots of a primary, key by key."""
    first, second = (node.require("CLUSTER", "MYID").data.decode() for node in (giver, taker))
    cluster_tool(rig, "reshard", address(giver), "--cluster-from", first, "--cluster-to", second, "--cluster-slots", slots)


def agree(nodes: list[Connection]) -> bool:
    views = [(sorted(node.require("CLUSTER", "SLOTS").leaves()), node.require("CLUSTER", "INFO").data) for node in nodes]
    return all(slots == views[0][0] and b"cluster_state:ok" in info for slots, info in views)


def await_follower(follower: Process, moves: int) -> None:
    def has_caught_up() -> bool:
        parts = re.split("slots have moved on the source", follower.running().log.read_text())
        return len(parts) > moves and "caught up" in parts[-1]

    until(has_caught_up, "the follower has read the moved slots")


def write(nodes: list[Connection]) -> None:
    """Each primary accepts the commands for the keys that it has."""
    for node in nodes:
        node.pipeline([words("RPUSH", key, "x") if number % 2 else words("INCR", key) for number, key in enumerate(KEYS)])


def finish(rig: Rig, nodes: list[Connection], copies: list[int]) -> None:
    rig.migrate("verify", nodes[0])
    rig.migrate("finish", nodes[0])
    assert contents(rig.target) == {name: value for node in nodes for name, value in contents(node).items()}
    assert [int(node.info("stats", "sync_full")) for node in nodes] == copies


def moved_slots(rig: Rig) -> None:
    """Slots move under writes, also to a new primary and while no follower runs. Each primary is copied once."""
    nodes = [rig.connect(at) for at in rig.enter_context(topologies.redis_cluster(rig.program))]
    rig.cluster()
    write(nodes)
    follower, writers = rig.follow(nodes[0]), [rig.connect(node.socket.getpeername()) for node in nodes]
    with repeating([lambda: write(writers)], 1):
        move(rig, nodes[1], nodes[0], 300)
        await_follower(follower, 1)

    bus = free_port()
    nodes.append(rig.source("--cluster-enabled", "yes", "--cluster-port", bus))
    nodes[0].require("CLUSTER", "MEET", *nodes[3].socket.getpeername(), bus)
    until(lambda: agree(nodes) and all(node.require("CLUSTER", "NODES").data.count(b"master") == 4 for node in nodes), "all know the new primary")
    follower.kill()
    # The new primary's feed becomes the first.
    move(rig, nodes[0], nodes[3], 100)
    move(rig, nodes[2], nodes[1], 100)
    until(lambda: agree(nodes), "all know the new slots")
    write(nodes)
    rig.follow(nodes[2])
    write(nodes)
    finish(rig, nodes, [1, 1, 1, 1])


def crowded_slot(rig: Rig) -> None:
    """A slot with too many keys to repair costs a copy of its new primary, and of no other."""
    nodes = [rig.connect(at) for at in rig.enter_context(topologies.redis_cluster(rig.program))]
    rig.cluster()
    write(nodes)
    # This tag is in slot 0.
    nodes[0].require("MSET", *(word for number in range(5_000) for word in (f"{{06S}}{number}", number)))
    follower = rig.follow(nodes[0])
    move(rig, nodes[0], nodes[2], 1)
    await_follower(follower, 1)
    finish(rig, nodes, [1, 1, 2])


def atomically_moved_slots(rig: Rig) -> None:
    """Redis 8.4 and Valkey 9 move whole slots, and drop the old keys without naming them. They move there and back, and then stay."""
    nodes = [rig.connect(at) for at in rig.enter_context(topologies.redis_cluster(rig.program))]
    if rig.kind == "debian":
        return
    rig.cluster()
    write(nodes)
    follower = rig.follow(nodes[0])
    for giver, taker in ((nodes[0], nodes[1]), (nodes[1], nodes[0]), (nodes[0], nodes[2])):
        name = taker.require("CLUSTER", "MYID").data
        if rig.kind == "valkey":
            giver.require("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 999, "NODE", name)
        else:
            taker.require("CLUSTER", "MIGRATION", "IMPORT", 0, 999)
        until(lambda taker=taker: agree(nodes) and not taker.call("EXISTS", "{06S}").is_error, "the slots have moved")
        write(nodes)
        taker.pipeline([words("DEL", key) for key in KEYS[next(rig.numbers) :: 7]])
    until(lambda: "slots have moved" in follower.running().log.read_text(), "the follower has noticed the move")
    until(lambda: rig.spawn(rig.binary, "migrate", "verify", url(nodes[0])).wait() == 0, "the sides are equal")
    finish(rig, nodes, [1, 1, 1])
