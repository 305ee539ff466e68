"""Clusters whose nodes can be made to half work while they run, and clients that measure the effect."""

import json
import os
import signal
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection
from typing import Any

from tests.lab.cluster import Cluster
from tests.lab.machine import ROOT, memory_directory
from tests.lab.nodes import Node
from tests.lab.processes import output
from tests.lab.resp import Connection
from tests.lab.results import expect
from tests.lab.waiting import eventually

# How long `doctor` may take to name a cause, and to stop naming it.
DIAGNOSIS_S = 30
# How long the cluster may take to adapt to a sick node.
ADAPTATION_S = 15
KEYS = 500
COMMANDS: dict[str, Callable[[int], Sequence[object]]] = {
    "read": lambda n: ("GET", f"value:{n % KEYS}"),
    "write": lambda n: ("SET", f"value:{n % KEYS}", n),
    "script": lambda n: ("EVAL", "return redis.call('INCR', KEYS[1])", 1, f"count:{n % KEYS}"),
    "transaction": lambda n: ("MSET", f"from:{n % KEYS}", n, f"to:{n % KEYS}", n),
}


@contextmanager
def start(nodes: int, *options: str, volume_mb: int = 0, **settings: Any) -> Iterator[Cluster]:
    """Starts nodes whose fsyncs can be delayed. With `volume_mb`, each has a small volume of its own."""
    with ExitStack() as stack:
        cluster = Cluster(stack, memory_directory(), limit_s=120)
        library = cluster.directory / "slow_sync.so"
        output("cc", "-shared", "-fPIC", "-o", library, ROOT / "crates/cli/tests/support/slow_sync.c", "-ldl")
        for number in range(1, nodes + 1):
            data = cluster.directory / f"node-{number}"
            if volume_mb:
                data.mkdir()
                output("mount", "-t", "tmpfs", "-o", f"size={volume_mb}m,mode=700", "tmpfs", data)
                stack.callback(output, "umount", "--lazy", data)
            environment = {"LD_PRELOAD": str(library), "SLOW_SYNC_BY": f"{data}.delay", "SLOW_SYNC_WHILE": f"{data}.hang"}
            cluster.define("--allow-faults", *options, environment=environment, **settings)
        cluster.bootstrap()
        cluster.wait_for_newest_protocol()
        cluster.wait_for_all("balanced leaders", lambda status: min(node["leads"] for node in status["nodes"]) >= 32 // nodes - 1)
        yield cluster


@contextmanager
def slow_disk(node: Node, fsync_ms: int) -> Iterator[None]:
    (delay := node.data.with_suffix(".delay")).write_bytes(bytes(fsync_ms))
    yield
    delay.unlink()


@contextmanager
def hung_disk(node: Node) -> Iterator[None]:
    (flag := node.data.with_suffix(".hang")).touch()
    yield
    flag.unlink()


@contextmanager
def full_disk(*nodes: Node) -> Iterator[None]:
    """Fills the volumes, and writes until the logs have no room."""
    for node in nodes:
        with suppress(OSError), (node.data / "ballast").open("wb", buffering=0) as ballast:
            while True:
                ballast.write(bytes(1 << 20))
    with nodes[0].connect() as connection:
        for _ in range(1000):
            if all(node.status()["disk"] == "out" for node in nodes) or connection.call("SET", "filler", bytes(200_000)).is_error:
                break
    yield
    for node in nodes:
        (node.data / "ballast").unlink()


@contextmanager
def repeated(step: Callable[[], object]) -> Iterator[None]:
    """Calls `step` again and again in a thread."""
    is_over = threading.Event()

    def repeat() -> None:
        while not is_over.is_set():
            step()

    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        running.result()


@contextmanager
def disk_bursts(node: Node, stall_s: float = 0.8, pause_s: float = 2.2) -> Iterator[None]:
    def burst() -> None:
        with hung_disk(node):
            time.sleep(stall_s)
        time.sleep(pause_s)

    with repeated(burst):
        yield


@contextmanager
def starved_cpu(node: Node) -> Iterator[None]:
    """Lets the process run for a tenth of the time, as a CPU quota does."""

    def period() -> None:
        os.kill(node.process.pid, signal.SIGSTOP)
        time.sleep(0.09)
        os.kill(node.process.pid, signal.SIGCONT)
        time.sleep(0.01)

    with repeated(period):
        yield


class Load:
    """One client of each kind at each of these nodes, with pauses of 10 ms."""

    def __init__(self, stack: ExitStack, nodes: Sequence[Node]) -> None:
        self.counts: Counter[str] = Counter()
        self.errors: list[str] = []
        for node in nodes:
            for kind in COMMANDS:
                stack.enter_context(repeated(self._client(stack.enter_context(node.connect()), kind)))

    def _client(self, connection: Connection, kind: str) -> Callable[[], None]:
        def step() -> None:
            reply = connection.call(*COMMANDS[kind](self.counts[kind]))
            if reply.is_error:
                self.errors.append(f"{kind}: {reply}")
            else:
                self.counts[kind] += 1
            time.sleep(0.01)

        return step

    def rates(self, seconds: float) -> dict[str, float]:
        """The successes a second in the coming period."""
        before = self.counts.copy()
        time.sleep(seconds)
        return {kind: (self.counts[kind] - before[kind]) / seconds for kind in COMMANDS}


def report(node: Node) -> dict[str, Any]:
    return dict(json.loads(node.cli("doctor", "--json").stdout))


def expect_finding(asked: Node, kind: str, *parts: str, among: str = "findings") -> None:
    """Waits until `doctor` reports this kind, with a message that has these parts."""

    def has_it() -> bool:
        return any(it["kind"] == kind and all(part in it["message"] for part in parts) for it in report(asked).get(among, []))

    expect(eventually(has_it, DIAGNOSIS_S, 0.5), f"no {kind} with {parts} in {report(asked)}")


def expect_no_findings(asked: Node) -> None:
    expect(eventually(lambda: not report(asked)["findings"], DIAGNOSIS_S, 0.5), report(asked))


def probes(node: Node) -> list[int]:
    """The status codes of both forms of /readyz, and of /healthz."""
    codes = []
    for path in ("/readyz", "/readyz?scope=node", "/healthz"):
        http = HTTPConnection(node.http_at, timeout=10)
        http.request("GET", path)
        codes.append(http.getresponse().status)
        http.close()
    return codes
