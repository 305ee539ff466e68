"""Many clients of the HTTP API at once, among them stalled and stranded ones."""

import asyncio
import json
import socket
from collections import Counter
from contextlib import ExitStack

from tests.clients.http_client import ask
from tests.lab import HOST, MIB, Node, raise_file_limit, wait_for

from .rig import require, start

CLIENTS = 5_000
JSON = {"Content_Type": "application/json"}


def head(method: str, path: str, length: int | None) -> bytes:
    """Without a length, the body is chunked."""
    framing = "Transfer-Encoding: chunked" if length is None else f"Content-Length: {length}"
    return f"{method} {path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Type: application/json\r\n{framing}\r\n\r\n".encode()


async def statuses(node: Node, requests: list[bytes]) -> Counter[int]:
    """Opens a connection for each request, and sends them when all are open."""

    async def send(streams: tuple[asyncio.StreamReader, asyncio.StreamWriter], request: bytes) -> int:
        streams[1].write(request)
        line = await streams[0].readline()
        return int(line.split()[1]) if line else 0

    connections = [await asyncio.open_connection(HOST, node.ports[1]) for _ in requests]
    found = Counter(await asyncio.gather(*map(send, connections, requests)))
    for _, writer in connections:
        writer.close()
    return found


def thousands_of_clients_are_served() -> None:
    require(raise_file_limit() > 2 * CLIENTS + 1_000, "the limit of open files is high enough")
    with start(["", "", ""]) as rig:
        node = rig.nodes[0]
        bodies = [json.dumps(["INCR", f"visits:{number % 100}"]).encode() for number in range(CLIENTS)]
        before = node.process.memory_bytes("VmRSS")
        found = asyncio.run(statuses(node, [head("POST", "/redis", len(body)) + body for body in bodies]))
        require(found == {200: CLIENTS}, f"{CLIENTS:,} clients get the statuses {dict(found)}")
        each = (node.process.memory_bytes("VmHWM") - before) // CLIENTS
        require(each < 100_000, f"each takes {each:,} bytes")


def stalled_uploads_delay_no_small_request() -> None:
    with start([""]) as rig, ExitStack() as stack:
        node = rig.nodes[0]
        address, before = (HOST, node.ports[1]), node.process.memory_bytes("VmRSS")
        stalled = [stack.enter_context(socket.create_connection(address)) for _ in range(50)]
        for number, upload in enumerate(stalled):
            upload.sendall(head("POST", "/redis", None) + b"ffffff\r\n" if number % 2 else head("PUT", "/kvs/large", 8 * MIB))
            upload.sendall(b" " * 100_000)
            upload.setblocking(False)
        answer = ask(address, "POST", "/redis", '["GET","small"]', **JSON)
        require(answer.status == 200, f"a small request gets {answer.status}")
        require(not any(map(has_response, stalled)), "it has not waited for an upload to time out")

        # Together these exceed the budget, and none is complete.
        for upload in stalled:
            upload.settimeout(60)
            upload.sendall(b" " * 3 * MIB)
        found = asyncio.run(statuses(node, [head("PUT", f"/kvs/{number}", 8 * MIB) + b"x" * 8 * MIB for number in range(12)]))
        require(found == {201: 12}, f"large uploads beside the stalled ones get {dict(found)}")
        growth = (node.process.memory_bytes("VmHWM") - before) // MIB
        require(growth < 600, f"the node has grown by {growth} MiB, with 96 MiB of data")


def has_response(upload: socket.socket) -> bool:
    try:
        upload.recv(1)
    except BlockingIOError:
        return False
    return True


def an_echoed_session_gives_up_a_stranded_write() -> None:
    with start(["", "", ""]) as rig:
        lone, healthy = (HOST, rig.victim.ports[1]), (HOST, rig.majority[0].ports[1])
        wait_for("a causal write", lambda: ask(lone, "POST", "/redis", '["SET","warm",1]', Consistency="causal", **JSON).status == 200)
        rig.isolate()
        rig.wait_for_failover()
        written = ask(lone, "POST", "/redis", '["SET","cart",1]', Consistency="causal", **JSON)
        token = written.headers["upstash-sync-token"]
        rig.victim.kill()
        strict = {"Session": token, **JSON}
        wait_for("the write is stranded", lambda: b"only an unreachable node" in ask(healthy, "POST", "/redis", '["GET","other"]', **strict).body)
        answer = ask(healthy, "POST", "/redis/pipeline", '[["SET","other",2],["GET","other"]]', upstash_sync_token=token, **JSON)
        require(json.loads(answer.body) == [{"result": "OK"}, {"result": "2"}], f"the client's next request gets {answer.body[:80]!r}")
        renewed = {"Session": answer.headers["upstash-sync-token"], **JSON}
        require(ask(healthy, "POST", "/redis", '["GET","other"]', **renewed).status == 200, "its new token has no stranded write")


CASES = [
    thousands_of_clients_are_served,
    stalled_uploads_delay_no_small_request,
    an_echoed_session_gives_up_a_stranded_write,
]
