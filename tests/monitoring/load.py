"""Clients that use the cluster correctly, and clients that only make mistakes."""

import base64
import http.client
import itertools
import socket
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from nodes import HOST, PASSWORD, Cluster, Node
from resp import Connection
from waiting import LIMIT_S, repeating

WORK = [
    "SET {key} 1 PX 500",
    "SET@causal {key} 2",
    "GET {key}",
    "INCR {key}:count",
    "GET@sequential {key}:missing",
    "SET@eventual {key}:weak 3",
]
# Each of these must return an error.
MISTAKES = [
    "NOSUCHCOMMAND",
    "GET",
    "SET shop:text a EX soon",
    "INCR shop:text",
    "LPUSH shop:text a",
    "GET other:key",
    "FLUSHALL",
    "GET@strongest shop:text",
    "LPOP@eventual shop:list",
    "WITH shop:text causal AFTER no-token DO GET shop:text",
    "EVAL error('mistake') 0",
    "EVALSHA ffffffffffffffffffffffffffffffffffffffff 0",
    "EXEC",
]
# The method, path and expected status.
HTTP_MISTAKES = [
    ("GET", "/no-such-route", 404),
    ("GET", "/kvs/shop:missing", 404),
    ("GET", "/kvs/other:key", 403),
    ("GET", "/kvs/shop:text?consistency=strongest", 400),
]
# Enough for more than one request a second per node and level while the disks are slow.
CLIENTS_PER_NODE = 4


@contextmanager
def working(cluster: Cluster) -> Iterator[None]:
    """Runs reads and writes at all levels on all nodes."""
    connections: dict[str, Connection] = {}

    def client(node: Node, key: str) -> Callable[[], None]:
        commands = itertools.cycle(WORK)

        def send_next() -> None:
            if key not in connections:
                connections[key] = node.connect("shop")
                connections[key].require("CONSISTENCY", "linearizable", "DEADLINE", 2000)
            try:
                connections[key].call(*next(commands).format(key=key).split())
            except OSError:
                connections.pop(key).close()
                raise

        return send_next

    nodes = cluster.nodes * CLIENTS_PER_NODE
    try:
        with repeating([client(node, f"shop:{it}") for it, node in enumerate(nodes)], pause_s=0.1):
            yield
    finally:
        for connection in connections.values():
            connection.close()


def make_mistakes(node: Node) -> None:
    with closing(node.connect("shop")) as connection:
        for mistake in MISTAKES:
            reply = connection.call(*mistake.split())
            assert reply.is_error, f"{mistake} returned {reply}"
        # This is slow by the client's own choice.
        connection.call("BLPOP", "shop:list", "0.3")
        assert connection.call("AUTH", "shop", "wrong").is_error
    with socket.create_connection((HOST, node.port), LIMIT_S) as plaintext:
        plaintext.sendall(b"PING\r\n")
        assert b"requires TLS" in plaintext.recv(1024)
    login = {"Authorization": "Basic " + base64.b64encode(f"shop:{PASSWORD}".encode()).decode()}
    web = http.client.HTTPSConnection(node.instance, timeout=LIMIT_S, context=node.cluster.tls)
    with closing(web):
        for method, path, status in HTTP_MISTAKES:
            web.request(method, path, headers=login)
            response = web.getresponse()
            body = response.read()
            assert response.status == status, f"{method} {path} returned {response.status}: {body!r}"
