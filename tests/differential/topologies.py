"""Sends what cluster and Sentinel clients send, to a real Redis Cluster, Sentinel and server, and to Quartet.

Each sequence returns what a client would conclude. Both systems must give the expected result.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.topologies
"""

import argparse
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from tests.lab import Address, Connection, Reply, Results, free_port, run_suite, scratch, start_redis, words

from . import servers
from .clients import settles

KEYS = sorted(b"key:%d" % number for number in range(100))
LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
Nodes = Sequence[Connection]


def at_owner(nodes: Nodes, *arguments: bytes | str | int) -> Reply:
    return next(reply for node in nodes if not (reply := node.call(*arguments)).data.startswith(b"MOVED"))


def scan(node: Connection) -> Iterator[bytes]:
    cursor = None
    while cursor != b"0":
        cursor, *keys = node.require("SCAN", cursor or 0, "COUNT", 7).leaves()
        yield from keys


def keys_of_all_primaries(nodes: Nodes) -> object:
    for key in KEYS:
        at_owner(nodes, "SET", key, 1)
    listed = [node.require("KEYS", "*").leaves() for node in nodes]
    return (
        sum(int(node.require("DBSIZE").data) for node in nodes),
        sorted(key for keys in listed for key in keys),
        sorted(key for node in nodes for key in scan(node)),
        all(node.require("RANDOMKEY").data in (keys or [b""]) for node, keys in zip(nodes, listed, strict=True) for _ in range(20)),
    )


def functions_at_all_primaries(nodes: Nodes) -> object:
    return [node.call("FUNCTION", *change).data for change in (("LOAD", LIBRARY), ("DELETE", "shop")) for node in nodes]


def expiries_at_all_primaries(nodes: Nodes) -> object:
    heard: list[bytes] = []
    with ExitStack() as stack:
        listeners = [stack.enter_context(Connection(node.socket.getpeername())) for node in nodes]
        for node, listener in zip(nodes, listeners, strict=True):
            node.require("CONFIG", "SET", "notify-keyspace-events", "Ex")
            listener.require("SUBSCRIBE", "__keyevent@0__:expired")

        def has_heard(key: bytes) -> bool:
            for listener in listeners:
                listener.send([words("PING")])
                while (message := listener.read().leaves())[0] != b"pong":
                    heard.append(message[2])
            return key in heard

        # A copy of one notification would arrive while the next is awaited.
        for key in KEYS[:9]:
            at_owner(nodes, "SET", key, 1, "PX", 1)
            settles(lambda: has_heard(key))  # noqa: B023 - called in this iteration
    return heard


def sentinel_handshake(nodes: Nodes) -> object:
    sentinel = nodes[0]
    hello = {name.data: value.data for name, value in sentinel.require("HELLO", 2).pairs()}
    host, port = sentinel.require("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").leaves()
    with Connection((host.decode(), int(port))) as master:
        of_master = master.info("server", "redis_mode"), master.require("ROLE").leaves()[0]
    role = sentinel.require("ROLE").leaves()
    rejected = [sentinel.call(*line.split()).data[:19] for line in ("GET k", "CONFIG GET timeout", "CLUSTER NODES")]
    return sentinel.info("server", "redis_mode"), hello[b"mode"], role[0], b"mymaster" in role, set(rejected), of_master


def other_sentinels(nodes: Nodes) -> object:
    def ports() -> set[int]:
        others = nodes[0].require("SENTINEL", "SENTINELS", "mymaster").items
        return {int(value.data) for other in others for name, value in other.pairs() if name.data == b"port"}

    return settles(lambda: ports() == {node.socket.getpeername()[1] for node in nodes[1:]})


def clients_of_one_server(nodes: Nodes) -> object:
    holder, blocked, waiter = nodes
    ids = [int(node.require("CLIENT", "ID").data) for node in nodes]
    holder.require("CLIENT", "SETNAME", "holder")
    holder.require("SUBSCRIBE", "lock")
    blocked.send([words("BLPOP", "nothing", 0)])
    listed = [line.split()[0] for line in waiter.require("CLIENT", "LIST", "TYPE", "pubsub").data.splitlines() if b" name=holder " in line]
    return (
        len(set(ids)) == 3 and max(ids) < 2**53 and listed == [b"id=%d" % ids[0]],
        settles(lambda: waiter.require("CLIENT", "UNBLOCK", ids[1]).data == b"1") and blocked.read().is_nil,
        waiter.require("CLIENT", "KILL", "ID", ids[0]).data == b"1" and holder.reader.read() == b"",
        waiter.call("CLIENT", "KILL", "{}:{}".format(*blocked.socket.getsockname())).data,
        waiter.call("CLIENT", "KILL", "127.0.0.1:1").data,
    )


def hot_keys_of_one_server(nodes: Nodes) -> object:
    before = nodes[0].require("HOTKEYS", "GET")
    nodes[0].require("HOTKEYS", "START", "METRICS", 1, "NET", "COUNT", 2)
    for number, node in enumerate(nodes):
        # No node has the cluster's busiest key in first place.
        node.pipeline([words("SET", "shared", "x" * 1000)] * 10 + [words("SET", f"own:{number}", "x" * 1000)] * (12 + 4 * number))
    nodes[1].require("HOTKEYS", "STOP")
    report = {name.data: value for name, value in nodes[2].require("HOTKEYS", "GET").items[0].pairs()}
    nodes[2].require("HOTKEYS", "RESET")
    return before.is_nil, report[b"tracking-active"].data, report[b"by-net-bytes"].leaves()[::2], nodes[0].require("HOTKEYS", "GET").is_nil


SEQUENCES: list[tuple[str, Callable[[Nodes], object], object]] = [
    ("cluster", keys_of_all_primaries, (100, KEYS, KEYS, True)),
    ("cluster", functions_at_all_primaries, [b"shop"] * 3 + [b"OK"] * 3),
    ("cluster", expiries_at_all_primaries, KEYS[:9]),
    ("sentinel", sentinel_handshake, ("sentinel", b"sentinel", b"sentinel", True, {b"ERR unknown command"}, ("standalone", b"master"))),
    ("sentinel", other_sentinels, True),
    ("standalone", clients_of_one_server, (True, True, True, b"OK", b"ERR No such client")),
    ("standalone", hot_keys_of_one_server, (True, b"0", [b"shared", b"own:2"], True)),
]


@contextmanager
def connected(addresses: Sequence[Address]) -> Iterator[Nodes]:
    with ExitStack() as stack:
        yield [stack.enter_context(Connection(address)) for address in addresses]


@contextmanager
def redis_cluster(program: str, options: Sequence[str] = ()) -> Iterator[list[Address]]:
    """Three primaries."""

    with ExitStack() as stack:
        buses = [free_port() for _ in range(3)]
        addresses = [stack.enter_context(start_redis(program, "--cluster-enabled", "yes", "--cluster-port", bus, *options)) for bus in buses]
        with connected(addresses) as nodes:
            for number, node in enumerate(nodes):
                node.require("CLUSTER", "ADDSLOTSRANGE", number * 16384 // 3, (number + 1) * 16384 // 3 - 1)
                node.require("CLUSTER", "MEET", *addresses[number - 1], buses[number - 1])
            if not settles(lambda: all(b"cluster_state:ok" in node.require("CLUSTER", "INFO").data for node in nodes)):
                raise AssertionError("the Redis Cluster did not form")
        yield addresses


@contextmanager
def redis_sentinel(program: str, master: Address) -> Iterator[Address]:
    with ExitStack() as stack:
        settings = scratch(stack) / "sentinel.conf"
        settings.write_text(f"sentinel monitor mymaster {master[0]} {master[1]} 1\n")
        yield stack.enter_context(start_redis(program, settings, "--sentinel"))


def main(results: Results) -> None:
    options = servers.parse_options(argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0]))
    with ExitStack() as stack:
        running = stack.enter_context(servers.start(options.redis, 3))
        sentinels = [stack.enter_context(redis_sentinel(options.redis, running.redis)) for _ in range(2)]
        cluster = stack.enter_context(redis_cluster(options.redis, ("--save", "", "--hz", "100")))
        systems = {
            "Redis": {"cluster": cluster, "sentinel": sentinels, "standalone": [running.redis] * 3},
            "Quartet": {"cluster": running.nodes, "sentinel": running.sentinels, "standalone": running.standalone},
        }
        with connected(running.nodes) as nodes:
            for node in nodes:
                node.require("CONFIG", "SET", "cluster-node-scope", "yes")
            settles(lambda: all(len({each.items[2] for each in node.require("CLUSTER", "SLOTS").items}) == 3 for node in nodes))
        for system, addresses in systems.items():
            for kind, sequence, expected in SEQUENCES:
                with connected(addresses[kind]) as nodes:
                    found = sequence(nodes)
                results.check(found == expected, f"{sequence.__name__} on {system}\n  expected: {expected}\n  found:    {found}")


if __name__ == "__main__":
    run_suite(main)
