"""More clients than the default limit allows, and clients that leave during overload."""

from contextlib import ExitStack

from tests.lab import frozen, raise_file_limit, wait_for, words

from . import rig
from .rig import require


def limit() -> None:
    """One worker has all the connections."""
    wanted, hard = 17_000, raise_file_limit()
    with rig.start([f"--cores=1 --max-clients={wanted}"]) as cluster, ExitStack() as stack:
        first = stack.enter_context(cluster.nodes[0].connect())
        reported = int(first.require("CONFIG", "GET", "maxclients").leaves()[1])
        require(reported == wanted, f"maxclients is {reported}, with a limit of {hard} open files")
        replies = [stack.enter_context(cluster.nodes[0].connect()).call("GET", "key") for _ in range(wanted)]
        errors = [reply.data.decode() for reply in replies if reply.is_error]
        require(errors == ["ERR max number of clients reached"], f"{wanted + 1} clients get the errors {errors[:3]}")
        require(not first.call("SET", "key", 1).is_error and cluster.nodes[0].status()["ready"], "the others and HTTP are served")


def departed_clients() -> None:
    clients, reads = 32, 2_000
    with rig.start(["--cores=1"]) as cluster, cluster.nodes[0].session() as observer:
        node = cluster.nodes[0]
        connections = [node.connect(database=0) for _ in range(clients)]
        with frozen(node.process.pid):
            for connection in connections:
                connection.send([words("GET", "key")] * reads + [words("INCR", "count")])
                connection.end("reset")
        wait_for("the connections to end", lambda: observer.info("clients", "connected_clients") == "1")
        served, count = int(observer.info("stats", "keyspace_misses")), int(observer.require("GET", "count").data)
        require(served < clients * reads // 10, f"{served} of {clients * reads} reads ran")
        require(count == clients, f"{count} of {clients} writes ran")


CASES = (limit, departed_clients)
