"""Clients that use the cluster correctly, and clients that only make mistakes."""

import base64
import http.client
import itertools
import socket
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing
from functools import partial

from tests.lab import HOST, LIMIT_S, Node, repeating

from .nodes import PASSWORD, MonitoredCluster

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


def working(cluster: MonitoredCluster) -> AbstractContextManager[None]:
    """Runs reads and writes at all levels on all nodes."""

    def client(number: int, node: Node) -> Iterator[None]:
        with node.connect(user="shop") as connection:
            connection.require("CONSISTENCY", "linearizable", "DEADLINE", 2000)
            for line in itertools.cycle(WORK):
                connection.pipeline([line.format(key=f"shop:{number}")])
                yield

    return repeating([partial(client, *pair) for pair in enumerate(cluster.nodes * CLIENTS_PER_NODE)], 0.1, ignoring=(OSError,))


def make_mistakes(node: Node) -> None:
    with node.connect(user="shop") as connection:
        for mistake in MISTAKES:
            reply = connection.call(*mistake.split())
            assert reply.is_error, f"{mistake} returned {reply}"
        # This is slow by the client's own choice.
        connection.call("BLPOP", "shop:list", "0.3")
        assert connection.call("AUTH", "shop", "wrong").is_error
    with socket.create_connection((HOST, node.ports[0]), LIMIT_S) as plaintext:
        plaintext.sendall(b"PING\r\n")
        assert b"requires TLS" in plaintext.recv(1024)
    login = {"Authorization": "Basic " + base64.b64encode(f"shop:{PASSWORD}".encode()).decode()}
    web = http.client.HTTPSConnection(node.http_at, timeout=LIMIT_S, context=node.tls)
    with closing(web):
        for method, path, status in HTTP_MISTAKES:
            web.request(method, path, headers=login)
            response = web.getresponse()
            body = response.read()
            assert response.status == status, f"{method} {path} returned {response.status}: {body!r}"
