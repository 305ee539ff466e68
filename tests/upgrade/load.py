"""Clients that run cross-shard transactions, and the invariants of their data.

Transfers keep the sum of the accounts, LMOVE keeps the set of jobs, and RENAME keeps exactly one
token. Each transfer also increments its client's counter, which shows lost and repeated commits.
Weak writes with request IDs fill carts, and renew their expiry. Each client also fills and flushes a
database of its own, which shares its shards with the other data, and edits JSON documents at a strong
and a weak level.
"""

import random
import threading
import time
from collections import Counter
from typing import Any

from tests.lab import Command, Connection, ErrorReply, Node, expect

from .nodes import ProxiedCluster

ACCOUNTS = [f"account:{number}" for number in range(6)]
QUEUES = [f"queue:{number}" for number in range(3)]
TOKENS = [f"token:{number}" for number in range(3)]
SHARED = [f"shared:{number}" for number in range(4)]
JOBS = [b"job-%02d" % number for number in range(30)]
BALANCE = 1000
FAR_FUTURE_S = 4_102_444_800
EDITED_DOCUMENT = b'{"count":3,"items":["bread"]}'
TRANSFER = """
redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) - ARGV[1])
redis.call('SET', KEYS[2], redis.call('GET', KEYS[2]) + ARGV[1])
return redis.call('INCR', KEYS[3])"""
OPERATIONS = ["multi", "watch", "script", "lmove", "rename", "mset", "retry", "audit", "weak", "flush", "document"]


def transaction(wire: Connection, *commands: Command) -> Any:
    return wire.run(["MULTI"], *commands, ["EXEC"])


def populate(wire: Connection) -> None:
    balances = [["SET", account, BALANCE] for account in ACCOUNTS]
    wire.run(*balances, ["RPUSH", QUEUES[0], *JOBS], ["SET", TOKENS[0], "token"])
    check_first_request_id(wire)


def increment(name: str, number: int) -> Command:
    """An idempotent increment of the key `name`, by the client of that name."""
    return ["WITH", name, "linearizable", "ID", f"{name}:{number}", "DO", "INCR", name]


def retain_first_request_id(wire: Connection) -> None:
    """A shard forgets a client ten minutes after its last write, and a test on a busy machine takes longer."""
    number = wire.run(["INCR", "{first}writes"]) + 1
    wire.run(["WITH", "{first}other", "linearizable", "ID", f"first:{number}", "DO", "INCR", "{first}other"])


def check_first_request_id(wire: Connection) -> None:
    reply = wire.run(increment("first", 1))
    expect(reply == 1, f"a request ID from before the upgrade was applied again: {reply}")


def check_balances(wire: Connection) -> None:
    balances = list(map(int, transaction(wire, *(["GET", account] for account in ACCOUNTS))))
    expect(sum(balances) == BALANCE * len(ACCOUNTS), f"the sum has changed: {balances}")


def check_jobs(wire: Connection) -> None:
    queues = transaction(wire, *(["LRANGE", queue, 0, -1] for queue in QUEUES))
    jobs = sorted(job for queue in queues for job in queue)
    expect(jobs == JOBS, f"jobs were lost or duplicated: {queues}")


def wrong_carts(wire: Connection, carts: list[str]) -> dict[str, object]:
    found = {cart: transaction(wire, ["HMGET", cart, "bread", "milk"], ["EXPIRETIME", cart]) for cart in carts}
    return {cart: state for cart, state in found.items() if state != [[b"1", b"1"], FAR_FUTURE_S]}


def check_carts(wire: Connection, carts: list[str]) -> None:
    expect(not (wrong := wrong_carts(wire, carts)), f"these carts have wrong items or expiries: {wrong}")


def find_token(wire: Connection) -> str:
    values: list[bytes | None] = transaction(wire, *(["GET", name] for name in TOKENS))
    expect(list(filter(None, values)) == [b"token"], f"there is not exactly one token: {values}")
    return TOKENS[values.index(b"token")]


class Client(threading.Thread):
    """Runs all operations in turns at one node, and reconnects when that node is restarted.

    An operation may fail only on a connection to a process that has been told to stop.
    """

    def __init__(self, cluster: ProxiedCluster, number: int, node: Node) -> None:
        super().__init__(name=f"client-{number}", daemon=True)
        self.cluster, self.node, self.counter = cluster, node, f"{self.name}:transfers"
        self.database = number + 1
        self.stopping = threading.Event()
        self.completed: Counter[str] = Counter()
        self.failures: list[str] = []
        # The last value of the counter, and how many interrupted transfers may still add to it.
        self.transfers = self.unknown_transfers = 0
        # An interrupted MSET may be applied late, so each connection writes different keys.
        self.connections = 0
        self.written: dict[str, bytes] = {}
        # The carts of which every write was acknowledged.
        self.carts: list[str] = []
        self.flushed: list[str] = []
        # The documents of which every edit was acknowledged.
        self.documents: list[str] = []

    def run(self) -> None:
        while not self.stopping.is_set():
            process = self.node.process
            if not self.cluster.takes_load:
                self.stopping.wait(0.02)
                continue
            try:
                wire = self.node.connect()
            except ConnectionError:
                self.stopping.wait(0.02)
                continue
            with wire:
                if process is not self.node.process:
                    continue  # it is not known which process accepted the connection
                self.connections += 1
                name = ""
                try:
                    while not self.stopping.is_set():
                        for name in random.sample(OPERATIONS, len(OPERATIONS)):
                            self.completed[name] += getattr(self, name)(wire)
                except Exception as error:  # noqa: BLE001 - the main thread reports it
                    self.unknown_transfers += name in ("multi", "watch", "script")
                    is_interruption = isinstance(error, OSError)
                    if not (is_interruption and process in self.cluster.stopped):
                        now = time.strftime("%H:%M:%S", time.gmtime())  # as in the nodes' logs
                        self.failures.append(f"{now} {name} at {self.node.name}: {error!r}")

    def count_transfer(self, counter: int) -> bool:
        self.transfers += 1
        self.check_counter(counter)
        return True

    def check_counter(self, counter: int) -> None:
        expected, unknown = self.transfers, self.unknown_transfers
        message = f"{self.counter} is {counter} instead of {expected}, plus at most {unknown}"
        self.transfers, self.unknown_transfers = counter, max(unknown - (counter - expected), 0)
        expect(expected <= counter <= expected + unknown, message)

    def check_acknowledged(self, wire: Connection) -> None:
        """Checks that the node has every write that was acknowledged to this client."""
        self.check_counter(int(wire.run(["GET", self.counter])))
        for key, value in self.written.items():
            found = wire.run(["GET", key])
            expect(found == value, f"{key} is {found!r} instead of {value!r}")
        check_carts(wire, self.carts)
        for key in self.documents:
            found = wire.run(["JSON.GET", key])
            expect(found == EDITED_DOCUMENT, f"{key} is {found!r}")
        found = wire.run(["SELECT", self.database], ["EXISTS", *self.flushed])
        expect(found == 0, f"{found} flushed keys have returned")
        wire.run(["SELECT", 0])

    # Each operation returns whether it took effect.

    def multi(self, wire: Connection) -> bool:
        source, target = random.sample(ACCOUNTS, 2)
        commands: list[Command] = [["DECRBY", source, 3], ["INCRBY", target, 3]]
        return self.count_transfer(transaction(wire, *commands, ["INCR", self.counter])[-1])

    def watch(self, wire: Connection) -> bool:
        source, target = random.sample(ACCOUNTS, 2)
        debited = int(wire.run(["WATCH", source, target], ["GET", source])) - 5
        credited = int(wire.run(["GET", target])) + 5
        commands: list[Command] = [["SET", source, debited], ["SET", target, credited]]
        replies = transaction(wire, *commands, ["INCR", self.counter])
        return replies is not None and self.count_transfer(replies[-1])

    def script(self, wire: Connection) -> bool:
        keys = [*random.sample(ACCOUNTS, 2), self.counter]
        return self.count_transfer(wire.run(["EVAL", TRANSFER, len(keys), *keys, 7]))

    def lmove(self, wire: Connection) -> bool:
        return wire.run(["LMOVE", *random.sample(QUEUES, 2), "LEFT", "RIGHT"]) is not None

    def rename(self, wire: Connection) -> bool:
        source = find_token(wire)
        try:
            wire.run(["RENAME", source, random.choice([it for it in TOKENS if it != source])])
        except ErrorReply as error:
            if "no such key" not in str(error):
                raise
            return False  # another client was faster
        return True

    def mset(self, wire: Connection) -> bool:
        value = b"%s:%d" % (self.name.encode(), self.completed["mset"])
        keys = [f"{self.name}:{self.connections}:{number}" for number in range(4)]
        for key in keys:
            self.written.pop(key, None)
        wire.run(["MSET", *(word for key in keys for word in (key, value))])
        self.written |= dict.fromkeys(keys, value)
        found = wire.run(["MGET", *keys])
        expect(found == [value] * len(keys), f"MGET returned {found} after MSET of {value!r}")
        wire.run(["MSET", *(word for key in SHARED for word in (key, value))])
        found = wire.run(["MGET", *SHARED])
        expect(len(set(found)) == 1, f"MGET returned parts of different MSETs: {found}")
        return True

    def retry(self, wire: Connection) -> bool:
        name = f"{self.name}-{self.connections}"
        number = self.completed["retry"] + 1
        first, second = (wire.run(increment(name, number)) for _ in range(2))
        expect(first == second, f"{name}:{number} returned {first} and then {second}")
        return True

    def weak(self, wire: Connection) -> bool:
        """Each write is sent twice, and one level is chosen for all."""
        number, level = self.completed["weak"], random.choice(["causal", "eventual"])
        cart = f"{self.name}:{self.connections}:cart:{number}"
        writes: list[Command] = [
            ["HINCRBY", cart, "bread", 1],
            ["EXPIRE", cart, 3600],
            ["HINCRBY", cart, "milk", 1],
            ["EXPIREAT", cart, FAR_FUTURE_S],
        ]
        for at, write in enumerate(writes, 1 + len(writes) * number):
            for _ in range(2):
                reply = wire.run(["WITH", cart, level, "ID", f"{self.name}-weak-{self.connections}:{at}", "DO", *write])
                expect(reply == 1, f"{write} at {level} returned {reply}")
        self.carts.append(cart)
        return True

    def flush(self, wire: Connection) -> bool:
        keys = [f"{self.connections}:{self.completed['flush']}:{number}" for number in range(4)]
        levels = ["linearizable", "sequential", "causal", "causal"]
        wire.run(["SELECT", self.database])
        for key, level in zip(keys, levels, strict=True):
            wire.run([f"SET@{level}", key, "flushed"])
        wire.run(["FLUSHDB", random.choice(["SYNC", "ASYNC"])])
        found = wire.run(["EXISTS@sequential", *keys])
        expect(found == 0, f"FLUSHDB left {found} of {keys}")
        self.flushed += keys
        wire.run(["SELECT", 0])
        return True

    def document(self, wire: Connection) -> bool:
        key = f"{self.name}:{self.connections}:document:{self.completed['document']}"
        wire.run(["JSON.SET", key, "$", '{"count":1,"items":[],"note":"x"}'])
        wire.run(["JSON.NUMINCRBY@causal", key, "$.count", 2])
        wire.run(["JSON.ARRAPPEND@causal", key, "$.items", '"bread"'])
        wire.run(["JSON.DEL", key, "$..note"])
        self.documents.append(key)
        return True

    def audit(self, wire: Connection) -> bool:
        random.choice([check_balances, check_jobs])(wire)
        return True
