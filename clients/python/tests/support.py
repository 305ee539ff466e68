"""The cluster of `tests/packages/run.py`, its faults, and a proxy that loses replies."""

import json
import os
import socket
from contextlib import contextmanager

import pytest
import redis
from tests.lab import HOST, Proxy, output, quartet_binary, wait_for

from quartet_client import Change, Quartet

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
    return wait_for("a condition", condition, LIMIT_S, pause_s=0.002, ignoring=())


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
        output(quartet_binary(), "fault", *words, "--at", NODES[0]["resp"])

    fault("isolate", str(node))
    try:
        yield
    finally:
        fault("heal")
        for port in PORTS:
            with Quartet(plain(port), retry_for=LIMIT_S) as db:
                db.mget(range(32))


class LossyProxy(Proxy):
    """Forwards to node 1. Closes the connection at the reply to the next request with `lose_reply_to`."""

    def __init__(self):
        super().__init__((HOST, PORTS[0]))
        self.lose_reply_to = self.unanswered = None
        self.is_silent = False
        self._doomed = set()

    def replay(self, port):
        """Sends the request whose reply was lost to another node."""
        with socket.create_connection((HOST, port)) as node:
            node.sendall(self.unanswered)
            return node.recv(999)

    def forward(self, data, source, sink, is_request):
        if source in self._doomed:
            raise ConnectionAbortedError
        if is_request and self.lose_reply_to and self.lose_reply_to in data:
            self._doomed.add(sink)
            self.lose_reply_to, self.unanswered = None, data
        if not self.is_silent:
            sink.sendall(data)
