"""Checks that crowds of clients with large requests keep every node within its memory.

    python3 -m tests.crowds.run [--all] [PART_OF_A_NAME]

Each crowd sends the same request to one node of four. A node's peak resident memory must stay
within the formula of `docs/operations/sizing.md`, no election may happen, and the `INCR` of a
bystander and every request of a fast client must succeed. A crowd of slow or stalled clients is
joined by one fast client. Without `--all`, it runs a sample in which every value of each dimension
occurs.
"""

import asyncio
import json
import random
import socket
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from pathlib import Path
from typing import NamedTuple

from tests.lab import MIB, Cluster, Command, Node, Results, encode, expect, raise_file_limit, run_suite, start_cluster

KINDS = ("read", "range", "write", "transaction", "script")
PACES = ("fast", "slow", "stalled")
PROTOCOLS = ("redis", "http")
PLACES = ("leader", "follower", "outsider")
# Sizes with their crowds.
LOADS = ((1_000, 1_000), (600_000, 1_000), (6 * MIB, 80), (30 * MIB, 20), (62 * MIB, 1), (62 * MIB, 10))
ELEMENT_BYTES = 1_000
MAX_SCRIPT_REPLY_BYTES = 31 * MIB
SLOW_BYTES_PER_S = MIB
LIMIT_S = 300
# The fixed part of the formula.
FIXED_BYTES = 512 * MIB
SCRIPT = "redis.call('incr', KEYS[2]) return redis.call('lrange', KEYS[1], 0, -1)"


class Case(NamedTuple):
    kind: str
    size: int
    crowd: int
    pace: str
    protocol: str
    place: str

    def __str__(self) -> str:
        return f"{self.kind} {self.size} x{self.crowd} {self.pace} {self.protocol} {self.place}"

    def limit_bytes(self) -> int:
        """A replaced large value needs room beside the new one."""
        return max(64 * MIB, 4 * self.size) if self.kind != "write" else max(64 * MIB, 8 * self.size)

    def request(self, value: bytes) -> bytes:
        commands: dict[str, list[Command]] = {
            "read": [["GET", "value"]],
            "range": [["LRANGE", "list", 0, -1]],
            "write": [["SET", "value", value]],
            "transaction": [["LRANGE", "list", 0, -1], ["INCR", "{list}n"]],
            "script": [["EVAL", SCRIPT, 2, "list", "{list}n"]],
        }
        own = commands[self.kind]
        if self.protocol == "redis":
            return encode(*([["MULTI"], *own, ["EXEC"]] if self.kind == "transaction" else own), ["QUIT"])
        if self.kind in ("read", "write"):
            line, body = ("GET /kvs/value", b"") if self.kind == "read" else ("PUT /kvs/value", value)
        else:
            line, body = "POST /redis/" + ("multi-exec" if self.kind == "transaction" else "pipeline"), json.dumps(own).encode()
        headers = f"Host: localhost\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        return f"{line} HTTP/1.1\r\n{headers}\r\n\r\n".encode() + body

    def has_succeeded(self, head: bytes, received_bytes: int) -> bool:
        if self.kind == "write":
            return head.startswith((b"+OK", b"HTTP/1.1 20"))
        return received_bytes > self.size - ELEMENT_BYTES and not head.startswith((b"-", b"HTTP/1.1 5"))


def all_cases() -> Iterator[Case]:
    for kind, (size, crowd), pace, protocol, place in product(KINDS, LOADS, PACES, PROTOCOLS, PLACES):
        if kind != "script" or size <= MAX_SCRIPT_REPLY_BYTES:
            yield Case(kind, size, crowd, pace, protocol, place)


def sample() -> Iterator[Case]:
    """Each kind with each load, while the other dimensions take turns."""
    for number, (kind, (size, crowd)) in enumerate(product(KINDS, LOADS)):
        if kind != "script" or size <= MAX_SCRIPT_REPLY_BYTES:
            turn = number + number // len(LOADS)
            yield Case(kind, size, crowd, PACES[turn % 3], PROTOCOLS[turn % 2], PLACES[turn // 2 % 3])


async def converse(address: str, request: bytes, pace: str, scratch: bytearray) -> tuple[bytes, int]:
    """Sends a request, and reads until the end. Returns the beginning and the length of the response."""
    loop = asyncio.get_running_loop()
    host, port = address.rsplit(":", 1)
    step_bytes = len(scratch) if pace == "fast" else SLOW_BYTES_PER_S // 10
    head, received_bytes = b"", 0
    with socket.socket() as connection, suppress(ConnectionError):
        connection.setblocking(False)
        if pace != "fast":
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, step_bytes)
        await loop.sock_connect(connection, (host, int(port)))
        sent = memoryview(request)[: len(request) // 2 if pace == "stalled" and len(request) > ELEMENT_BYTES else None]
        for start in range(0, len(sent), step_bytes):
            await loop.sock_sendall(connection, sent[start : start + step_bytes])
            await asyncio.sleep(0 if pace == "fast" else 0.1)
        await asyncio.sleep(LIMIT_S if pace == "stalled" else 0)
        head = await loop.sock_recv(connection, 1_000)
        received_bytes = len(head)
        while count := await loop.sock_recv_into(connection, memoryview(scratch)[:step_bytes]):
            received_bytes += count
            head += scratch[: min(count, 1_000 - len(head))]
            await asyncio.sleep(0 if pace == "fast" else 0.1)
    return head, received_bytes


async def longest_increment(node: Node, until: asyncio.Future[list[tuple[bytes, int]]]) -> float:
    longest_s = 0.0
    with node.connect() as connection:
        while not until.done():
            began = time.monotonic()
            await asyncio.to_thread(connection.require, "INCR", "bystander")
            longest_s = max(longest_s, time.monotonic() - began)
            await asyncio.sleep(0.05)
    return longest_s


async def run_crowd(case: Case, node: Node, value: bytes) -> str:
    address, request, scratch = node.at if case.protocol == "redis" else node.http_at, case.request(value), bytearray(MIB)
    crowd = [asyncio.create_task(converse(address, request, case.pace, scratch)) for _ in range(case.crowd)]
    if case.pace != "fast":
        await asyncio.sleep(3)
        crowd.append(asyncio.create_task(converse(address, request, "fast", scratch)))
    began = time.monotonic()
    fast = asyncio.gather(*(crowd if case.pace == "fast" else crowd[-1:]))
    longest_s = await asyncio.wait_for(longest_increment(node, fast), LIMIT_S)
    failures = [head for head, received_bytes in await fast if not case.has_succeeded(head, received_bytes)]
    expect(not failures, f"{len(failures)} fast clients have failed: {[head[-300:] for head in failures[:1]]}")
    return f"{time.monotonic() - began:.1f} s, INCR {longest_s:.2f} s"


def node_at(cluster: Cluster, place: str) -> Node:
    shard = cluster.victim.status()["shards"][0]
    places = {node: "follower" for node in shard["replicas"]} | {shard["leader"]: "leader"}
    return next(node for node in cluster.nodes if places.get(node.status()["node"], "outsider") == place)


def terms(cluster: Cluster) -> list[int]:
    return [shard["local"]["term"] for node in cluster.nodes for shard in node.status()["shards"] if shard.get("local")]


def check(case: Case) -> None:
    with start_cluster([f"--shards 1 --memory-limit {case.limit_bytes()}"] * 4) as cluster:
        cluster.wait_for_balance()
        value = random.Random(case.size).randbytes(case.size) if case.kind in ("read", "write") else b""
        with node_at(cluster, "leader").connect() as connection:
            if case.kind == "read":
                connection.require("SET", "value", value)
            elif case.kind != "write":
                for missing in range(case.size // ELEMENT_BYTES, 0, -1_000):
                    connection.require("RPUSH", "list", *[b"x" * ELEMENT_BYTES] * min(missing, 1_000))
        cluster.wait_for_replicas()
        elected = terms(cluster)
        for node in cluster.nodes:
            Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
        try:
            times = asyncio.run(run_crowd(case, node_at(cluster, case.place), value))
        finally:
            peaks = [node.process.memory_bytes("VmHWM") for node in cluster.nodes]
            print(f"    {case}: peaks of {[peak // MIB for peak in peaks]} MiB", flush=True)
        print(f"    {times}", flush=True)
        expect(max(peaks) <= 1.25 * case.limit_bytes() + FIXED_BYTES, "a node has exceeded its memory")
        expect(terms(cluster) == elected, "there was an election")


def main(results: Results) -> None:
    raise_file_limit()
    wanted = " ".join(argument for argument in sys.argv[1:] if argument != "--all")
    for case in all_cases() if "--all" in sys.argv else sample():
        if wanted in str(case):
            with results.case(str(case)):
                check(case)


if __name__ == "__main__":
    run_suite(main)
