"""Clients that write a new key with each request, and remember which writes were acknowledged."""

import base64
import itertools
import random
import socket
import ssl
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from support import WAIT_LIMIT_S, expect, wait_until

CLIENTS = 3
# The number of writes that each phase waits for.
PHASE_WRITES = 200

Address = tuple[str, int]


class ErrorReply(Exception):
    """A node returned an error."""


@dataclass
class Target:
    # The addresses that accept new connections at the moment.
    addresses: Callable[[], Sequence[Address]]
    password: str
    # The CA in PEM format, or empty without TLS, and the name that the certificate must have.
    ca: str
    host: str


class Connection:
    def __init__(self, target: Target, address: Address) -> None:
        self.socket = socket.create_connection(address, timeout=WAIT_LIMIT_S)
        if target.ca:
            context = ssl.create_default_context(cadata=target.ca)
            context.verify_flags |= ssl.VERIFY_X509_STRICT
            self.socket = context.wrap_socket(self.socket, server_hostname=target.host)
        self.stream = self.socket.makefile("rb")

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.stream.close()
        self.socket.close()

    def call(self, *words: str) -> list[str | None]:
        """Sends a command, and returns the strings of its reply."""
        self.socket.sendall("".join([f"*{len(words)}\r\n", *(f"${len(it)}\r\n{it}\r\n" for it in words)]).encode())
        return self.reply()

    def line(self) -> str:
        line = self.stream.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the connection was closed")
        return line[:-2].decode()

    def reply(self) -> list[str | None]:
        line = self.line()
        match line[0]:
            case "-":
                raise ErrorReply(line[1:])
            case "*":
                return [value for _ in range(int(line[1:])) for value in self.reply()]
            case "$":
                return [None if line == "$-1" else self.line()]
            case _:
                return [line[1:]]


def check_keys(target: Target, keys: Sequence[str]) -> None:
    """Checks that every node returns every key. Each key's value is its name."""
    expect(keys and target.addresses(), "there is nothing to check")
    for address in target.addresses():
        with Connection(target, address) as connection:
            connection.call("AUTH", target.password)
            for start in range(0, len(keys), 500):
                batch = keys[start : start + 500]
                values = connection.call("MGET", *batch)
                lost = [key for key, value in zip(batch, values, strict=True) if key != value]
                expect(not lost, f"{address} lacks acknowledged writes: {lost[:10]}")


def http_status(target: Target, address: Address, path: str, user: str, password: str) -> int:
    login = base64.b64encode(f"{user}:{password}".encode()).decode()
    with Connection(target, address) as connection:
        request = f"GET {path} HTTP/1.1\r\nHost: {target.host}\r\nAuthorization: Basic {login}\r\n\r\n"
        connection.socket.sendall(request.encode())
        return int(connection.line().split()[1])


def check_login_is_required(target: Target) -> None:
    for address in target.addresses():
        for attempt, reason in [(target, "NOAUTH"), (Target(target.addresses, "", "", ""), "requires TLS")]:
            with Connection(attempt, address) as connection:
                try:
                    reply = str(connection.call("GET", "key"))
                except ErrorReply as error:
                    reply = str(error)
            expect(reason in reply, f"{address} replied {reply} instead of {reason}")


class Load:
    """Writes until the `with` block ends. A failed write has an unknown outcome, and is counted."""

    def __init__(self, target: Target) -> None:
        self.target = target
        self.acknowledged: list[str] = []
        self.errors: Counter[str] = Counter()
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.clients = [threading.Thread(target=self.write, daemon=True) for _ in range(CLIENTS)]

    def __enter__(self) -> "Load":
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        for client in self.clients:
            client.join()

    def write(self) -> None:
        while not self.stopping.wait(0.05):
            if not (addresses := self.target.addresses()):
                continue
            try:
                with Connection(self.target, random.choice(addresses)) as connection:
                    connection.call("AUTH", self.target.password)
                    # Reconnects now and then, so that new nodes get clients too.
                    for _ in range(500):
                        key = f"key:{next(self.numbers)}"
                        if connection.call("SET", key, key) == ["OK"]:
                            self.acknowledged.append(key)
                        if self.stopping.wait(0.005):
                            break
            except ErrorReply as error:
                self.errors[str(error).split()[0]] += 1
            except OSError as error:
                self.errors[type(error).__name__] += 1

    def check(self, phase: str) -> None:
        """Waits for more writes, and checks all that were acknowledged."""
        goal = len(self.acknowledged) + PHASE_WRITES
        wait_until(f"writes after {phase}", lambda: len(self.acknowledged) >= goal)
        keys = self.acknowledged.copy()
        check_keys(self.target, keys)
        errors, self.errors = self.errors, Counter()
        print(f"  {phase}: all {len(keys)} acknowledged writes are present; errors: {dict(errors)}", flush=True)
