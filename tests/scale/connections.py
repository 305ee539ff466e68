"""More clients than the default limit allows, and clients that leave during overload."""

import resource
from contextlib import ExitStack, closing

import rig
from partitioned import HOST, wait_for
from resp import Connection, words
from rig import require


def limit() -> None:
    """One worker has all the connections."""
    wanted, hard = 17_000, resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with rig.start([f"--cores=1 --max-clients={wanted}"]) as cluster, ExitStack() as stack:
        address = (HOST, cluster.nodes[0].resp_port)
        first = stack.enter_context(closing(Connection(address)))
        reported = int(first.require("CONFIG", "GET", "maxclients").leaves()[1])
        require(reported == wanted, f"maxclients is {reported}, with a limit of {hard} open files")
        replies = [stack.enter_context(closing(Connection(address))).call("GET", "key") for _ in range(wanted)]
        errors = [reply.data.decode() for reply in replies if reply.is_error]
        require(errors == ["ERR max number of clients reached"], f"{wanted + 1} clients get the errors {errors[:3]}")
        require(not first.call("SET", "key", 1).is_error and cluster.nodes[0].status()["ready"], "the others and HTTP are served")


def departed_clients() -> None:
    clients, reads = 32, 2_000
    with rig.start(["--cores=1"]) as cluster, closing(cluster.nodes[0].connect()) as observer:
        node = cluster.nodes[0]
        connections = [rig.connect(node) for _ in range(clients)]
        with rig.frozen(node):
            for connection in connections:
                connection.send([words("GET", "key")] * reads + [words("INCR", "count")])
                connection.end("reset")
        wait_for("the connections to end", lambda: observer.info("clients", "connected_clients") == "1")
        served, count = int(observer.info("stats", "keyspace_misses")), int(observer.require("GET", "count").data)
        require(served < clients * reads // 10, f"{served} of {clients * reads} reads ran")
        require(count == clients, f"{count} of {clients} writes ran")


CASES = (limit, departed_clients)
