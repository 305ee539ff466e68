"""The cluster of `tests/packages/run.py`, its faults, and a proxy that loses replies."""

import json
import os
import random
import select
import socket
import subprocess
import threading
import time
from contextlib import contextmanager, suppress

import pytest
import redis

from quartet_client import Change, Quartet

HOST = "127.0.0.1"
NODES = json.loads(os.environ["QUARTET_NODES"])
PORTS = [int(node["resp"].split(":")[1]) for node in NODES]
LIMIT_S = 60
REPLY_FORMATS = [
    {},
    pytest.param({"protocol": 2, "decode_responses": True}, marks=pytest.mark.slow),
    pytest.param({"protocol": 3}, marks=pytest.mark.slow),
]


def plain(port, **options):
    return redis.Redis(HOST, port, **options)


def until(condition):
    deadline = time.monotonic() + LIMIT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.002)
    return result


def next_event(watch, kind="change"):
    """Skips statuses up to an event of this kind. It never skips a change."""

    def step():
        event = next(watch)
        if isinstance(event, Change):
            assert kind == "change", event
            return event
        return event.kind == kind and event

    return until(step)


def forged(token):
    return token[:-5] + ("B" if token[-5] == "A" else "A") + token[-4:]


@contextmanager
def isolated(node):
    def fault(*words):
        subprocess.run([os.environ["QUARTET_BIN"], "fault", *words, "--at", NODES[0]["resp"]], check=True)

    fault("isolate", str(node))
    try:
        yield
    finally:
        fault("heal")
        for port in PORTS:
            with Quartet(plain(port), retry_for=LIMIT_S) as db:
                db.mget(range(32))


def listen():
    first, last = map(int, os.environ.get("TEST_PORTS", "12000-29999").split("-"))
    while True:
        with suppress(OSError):
            return socket.create_server((HOST, random.randint(first, last)))


class Proxy:
    """Forwards to node 1. Closes the connection at the reply to the next request with `lose_reply_to`."""

    def __init__(self):
        self.server = listen()
        self.port = self.server.getsockname()[1]
        self.lose_reply_to = self.unanswered = None
        self.is_silent = False
        threading.Thread(target=self._accept, daemon=True).start()

    def replay(self, port):
        """Sends the request whose reply was lost to another node."""
        with socket.create_connection((HOST, port)) as node:
            node.sendall(self.unanswered)
            return node.recv(999)

    def _accept(self):
        with suppress(OSError), self.server:
            while True:
                threading.Thread(target=self._forward, args=[self.server.accept()[0]], daemon=True).start()

    def _forward(self, client):
        is_doomed = False
        with suppress(OSError), client, socket.create_connection((HOST, PORTS[0])) as node:
            while True:
                source = select.select([client, node], [], [])[0][0]
                data = source.recv(65536)
                if not data or (source is node and is_doomed):
                    return
                if source is client and self.lose_reply_to and self.lose_reply_to in data:
                    is_doomed, self.lose_reply_to, self.unanswered = True, None, data
                if not self.is_silent:
                    (node if source is client else client).sendall(data)
