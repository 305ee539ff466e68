"""The time from sending a write to its arrival at the last watcher, next to etcd.

One thread serves all connections of both stores. It searches the received bytes for the written
value instead of decoding them, so that the client costs little and the same for both.
"""

import argparse
import re
import selectors
import shutil
import socket
import struct
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from statistics import median

from tests.lab import encode

from . import stores
from .measuring import pick, table

TIMEOUT_S = 30
# A name, the prefix, and the number of watchers.
CASES = [
    ("one shard, 1", b"{c}/", 1),
    ("all shards, 1", b"c/", 1),
    ("one shard, 1,000", b"{c}/", 1000),
    ("all shards, 1,000", b"c/", 1000),
]


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = b""

    def close(self) -> None:
        self.socket.close()

    def receive(self, marker: bytes) -> bool:
        """Reads once. Returns whether the marker has arrived."""
        data = self.socket.recv(65536)
        self.received += data
        if not data or self.received.startswith(b"-"):
            raise RuntimeError(f"the store closed the connection or failed: {self.received!r}")
        return marker in self.received

    def wait_for(self, marker: bytes) -> None:
        while not self.receive(marker):
            pass


class Quartet(Connection):
    def send(self, *words: bytes) -> None:
        self.received = b""
        self.socket.sendall(encode(words))

    def put(self, key: bytes, value: bytes) -> None:
        self.send(b"SET", key, value)

    def watch(self, prefix: bytes) -> None:
        self.stream = b"__changes__:" + prefix
        self.send(b"XINFO", b"STREAM", self.stream)
        self.wait_for(b"last-entry")
        self.resume()

    def resume(self) -> None:
        position = re.findall(rb"\d+-\d+", self.received)[0]
        self.send(b"XREAD", b"BLOCK", b"0", b"STREAMS", self.stream, position)


class Etcd(Connection):
    """As much of gRPC as two calls with short messages need."""

    DATA, HEADERS, SETTINGS = 0, 1, 4
    END_STREAM, END_HEADERS = 1, 4

    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.stream = -1
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + self.frame(self.SETTINGS, 0, 0, b""))

    @staticmethod
    def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
        return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload

    @staticmethod
    def message(*fields: bytes) -> bytes:
        return b"".join(bytes([number << 3 | 2, len(field)]) + field for number, field in enumerate(fields, 1))

    def call(self, method: bytes, message: bytes, flags: int) -> None:
        self.stream += 2
        headers = {
            b":method": b"POST",
            b":scheme": b"http",
            b":path": b"/etcdserverpb." + method,
            b":authority": b"etcd",
            b"content-type": b"application/grpc",
        }
        block = b"".join(b"\0%c%s%c%s" % (len(name), name, len(text), text) for name, text in headers.items())
        head = self.frame(self.HEADERS, self.END_HEADERS, self.stream, block)
        body = self.frame(self.DATA, flags, self.stream, struct.pack(">BI", 0, len(message)) + message)
        self.socket.sendall(head + body)

    def put(self, key: bytes, value: bytes) -> None:
        self.call(b"KV/Put", self.message(key, value), self.END_STREAM)

    def watch(self, prefix: bytes) -> None:
        self.call(b"Watch/Watch", self.message(self.message(prefix, prefix + b"\xff")), 0)
        self.wait_for(b"\x18\x01")  # created

    def resume(self) -> None:
        self.received = b""


Connect = Callable[[int], Quartet | Etcd]


def measure(store: stores.Store, connect: Connect, prefix: bytes, count: int, writes: int) -> list[float]:
    """The median and the 90th percentile of the latency, and the CPU time per write, in ms."""
    with ExitStack() as stack:
        ports = [store.ports[nth % len(store.ports)] for nth in range(count)]
        writers = [stack.enter_context(closing(connect(port))) for port in store.ports]
        watchers = [stack.enter_context(closing(connect(port))) for port in ports]
        selector = stack.enter_context(selectors.DefaultSelector())
        for watcher in watchers:
            watcher.watch(prefix)
            selector.register(watcher.socket, selectors.EVENT_READ, watcher)
        latencies, cpu_before = [], store.cpu_s()
        for nth in range(writes):
            time.sleep(0.01 if count == 1 else 0.1)
            value, missing, sent = b"value %d." % nth, count, time.perf_counter()
            writers[nth % len(writers)].put(prefix + b"%d" % nth, value)
            while missing:
                if not (ready := selector.select(TIMEOUT_S)):
                    raise RuntimeError(f"{missing} watchers did not get a change")
                for watcher in (key.data for key, _ in ready if key.data.receive(value)):
                    watcher.resume()
                    missing -= 1
            latencies.append(time.perf_counter() - sent)
        cpu_s = (store.cpu_s() - cpu_before) / writes
        return [1000 * seconds for seconds in (median(latencies), sorted(latencies)[writes * 9 // 10], cpu_s)]


def watches(options: argparse.Namespace) -> None:
    contestants: dict[str, Connect] = {"Quartet": Quartet} | ({"etcd": Etcd} if shutil.which("etcd") else {})
    runs: dict[tuple[str, str], list[list[float]]] = {}
    for _ in range(options.runs):
        for who, connect in contestants.items():
            with stores.etcd() if who == "etcd" else stores.quartet(options.quartet) as store:
                for name, prefix, count in CASES:
                    sizes = pick(options, (count, 90 if count == 1 else 21), (min(count, 10), 3))
                    runs.setdefault((name, who), []).append(measure(store, connect, prefix, *sizes))
    head = [f"{who}, {figure} ms" for who in contestants for figure in ("p50", "p90", "CPU")]
    rows = [
        [name, *(f"{median(run[nth] for run in runs[name, who]):.1f}" for who in contestants for nth in range(3))]
        for name, *_ in CASES
    ]
    table(["prefix, watchers", *head], rows)
