"""Clients that write a new key with each request, and remember which writes were acknowledged."""

import base64
import itertools
import random
import ssl
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass

from tests.lab import Address, Connection, ErrorReply, expect, repeating

from .support import wait_until

CLIENTS = 3
# The number of writes that each phase waits for.
PHASE_WRITES = 200


@dataclass
class Target:
    # The addresses that accept new connections at the moment.
    addresses: Callable[[], Sequence[Address]]
    password: str
    # The CA in PEM format, or empty without TLS, and the name that the certificate must have.
    ca: str
    host: str

    def connect(self, address: Address) -> Connection:
        if not self.ca:
            return Connection(address)
        context = ssl.create_default_context(cadata=self.ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return Connection(address, context, self.host)


def check_keys(target: Target, keys: Sequence[str]) -> None:
    """Checks that every node returns every key. Each key's value is its name."""
    expect(keys and target.addresses(), "there is nothing to check")
    for address in target.addresses():
        with target.connect(address) as connection:
            connection.require("AUTH", target.password)
            for start in range(0, len(keys), 500):
                batch = keys[start : start + 500]
                values = connection.run(["MGET", *batch])
                lost = [key for key, value in zip(batch, values, strict=True) if key.encode() != value]
                expect(not lost, f"{address} lacks acknowledged writes: {lost[:10]}")


def http_status(target: Target, address: Address, path: str, user: str, password: str) -> int:
    login = base64.b64encode(f"{user}:{password}".encode()).decode()
    with target.connect(address) as connection:
        request = f"GET {path} HTTP/1.1\r\nHost: {target.host}\r\nAuthorization: Basic {login}\r\n\r\n"
        connection.socket.sendall(request.encode())
        return int(connection.reader.readline().split()[1])


def check_login_is_required(target: Target) -> None:
    for address in target.addresses():
        for attempt, reason in [(target, "NOAUTH"), (Target(target.addresses, "", "", ""), "requires TLS")]:
            with attempt.connect(address) as connection:
                reply = str(connection.do("GET", "key"))
            expect(reason in reply, f"{address} replied {reply} instead of {reason}")


class Load(ExitStack):
    """Writes until the `with` block ends. A failed write has an unknown outcome, and is counted."""

    def __init__(self, target: Target) -> None:
        super().__init__()
        self.target = target
        self.acknowledged: list[str] = []
        self.errors: Counter[str] = Counter()
        self.numbers = itertools.count()
        self.enter_context(repeating([self.write] * CLIENTS, 0.005))

    def write(self) -> Iterator[None]:
        time.sleep(0.05)
        if not (addresses := self.target.addresses()):
            return
        try:
            with self.target.connect(random.choice(addresses)) as connection:
                connection.require("AUTH", self.target.password)
                # Reconnects now and then, so that new nodes get clients too.
                for _ in range(500):
                    key = f"key:{next(self.numbers)}"
                    if connection.run(["SET", key, key]) == "OK":
                        self.acknowledged.append(key)
                    yield
        except OSError as error:
            self.errors[str(error).split()[0] if isinstance(error, ErrorReply) else type(error).__name__] += 1

    def check(self, phase: str) -> None:
        """Waits for more writes, and checks all that were acknowledged."""
        goal = len(self.acknowledged) + PHASE_WRITES
        wait_until(f"writes after {phase}", lambda: len(self.acknowledged) >= goal)
        keys = self.acknowledged.copy()
        check_keys(self.target, keys)
        errors, self.errors = self.errors, Counter()
        print(f"  {phase}: all {len(keys)} acknowledged writes are present; errors: {dict(errors)}", flush=True)
