"""The example shop at each node, and the clients that write at full speed while the fault begins."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterable
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

from client import Client, Error
from cluster import RESP_PORT, Node
from resp import REPLY_TIMEOUT_S, Connection, Reply, words
from waiting import wait_until
from workload import Counters, Defect, Setting, Side, Workload

ROOT = Path(__file__).resolve().parents[2]
SHOP_ADDRESS = ("127.0.0.1", 8000)


def request(node: Node, method: str, path: str, cookie: str = "") -> tuple[int, bytes, str]:
    """Returns the status, the body and the new cookie."""
    with closing(HTTPConnection(*SHOP_ADDRESS)) as connection:
        connection.sock = node.host.inside(lambda: socket.create_connection(SHOP_ADDRESS, REPLY_TIMEOUT_S))
        connection.request(method, path, headers={"Cookie": cookie})
        response = connection.getresponse()
        return response.status, response.read(), response.getheader("Set-Cookie", cookie).split(";")[0]


def start_shop(stack: ExitStack, node: Node) -> None:
    paths = [str(ROOT / "clients/python/src"), *filter(None, [os.environ.get("PYTHONPATH")])]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(paths)}
    command = [sys.executable, str(ROOT / "examples/shop/shop.py"), f"{node.host.address}:{RESP_PORT}", str(SHOP_ADDRESS[1])]
    process = node.host.inside(lambda: subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL))
    stack.callback(process.wait)
    stack.callback(process.kill)
    wait_until("the shop", lambda: request(node, "GET", "/stock")[0] == 200)


class Shop(Workload):
    """Customers fill their carts. Some stay throughout, and every fourth is new."""

    name = "shop"
    level = "causal"
    interval_s = 0.1
    REGULARS = 15

    def __init__(self, setting: Setting, stack: ExitStack) -> None:
        super().__init__(setting)
        for client in self.clients:
            start_shop(stack, client.node)
        self.cookies: dict[str, str] = {}
        self.items = Counters()

    def step(self, client: Client, number: int) -> None:
        customer = f"{client.node.name}-{number % self.REGULARS}" if number % 4 else f"{client.node.name}-new-{number}"
        path, sent = f"/cart/{customer}/tea", time.monotonic()
        status, body, self.cookies[customer] = request(client.node, "POST", path, self.cookies.get(customer, ""))
        client.journal.count([words("HINCRBY", path), words("HGETALL", path)])
        self.items.record(client, f"cart:{customer}", "tea", Reply("$", body) if status == 200 else None)
        if status == 200:
            client.successes += 1
        else:
            client.journal.errors.append(Error(client, sent, time.monotonic(), f"HTTP {status}", f"{path}: {body.decode()}"))

    def verify(self, reader: Connection) -> Iterable[Defect]:
        return self.items.verify(reader)


class Rush(Workload):
    """Strong writes to all shards, without a pause."""

    name = "rush"
    sides = (Side.MAJORITY,)
    interval_s = 0

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self.keys = {client: [f"{self.name}:{tag}:{client.node.name}" for tag in client.node.tags()] for client in self.clients}
        self.counters = Counters()

    def step(self, client: Client, number: int) -> None:
        keys = self.keys[client]
        for key, reply in zip(keys, client.pipeline([words("INCR", key) for key in keys]), strict=True):
            self.counters.record(client, key, None, reply)

    def verify(self, reader: Connection) -> Iterable[Defect]:
        return self.counters.verify(reader)


class CausalRush(Rush):
    name = "causal-rush"
    level = "causal"
