"""Clusters whose nodes have different options, and the loads that the cases of `run.py` put on them."""

import os
import re
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from itertools import cycle, islice
from pathlib import Path

from partitioned import HOST, LIMIT_S, Cluster, Node, free_ports, wait_for
from resp import Connection, Reply, words

MIB = 1 << 20
PIPELINE_BYTES = 2 * MIB


def require(holds: object, what: str) -> None:
    """Prints a requirement with its figures, and ends the case unless it holds."""
    if not holds:
        raise AssertionError(what)
    print(f"  {what}", flush=True)


def connect(node: Node, database: int = 0) -> Connection:
    """A plain client, which has the default deadline."""
    connection = Connection((HOST, node.resp_port))
    connection.require("SELECT", database)
    return connection


def resident_bytes(node: Node, is_peak: bool = False) -> int:
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return 1024 * int(re.findall(rf"{'VmHWM' if is_peak else 'VmRSS'}:\s*(\d+) kB", status)[0])


def cpu_seconds(node: Node) -> float:
    return sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{node.process.pid}/task").glob("*/schedstat")) / 1e9


@contextmanager
def frozen(node: Node) -> Iterator[None]:
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def names(count: int, prefix: str = "key") -> list[str]:
    return [f"{prefix}:{number}" for number in range(count)]


def fill(node: Node, database: int, keys: Iterable[str], value_bytes: int) -> list[Reply]:
    """Sets the keys to one random value, in pipelines. Returns the errors."""
    value, remaining = os.urandom(value_bytes), iter(keys)
    errors: list[Reply] = []
    with closing(node.connect()) as connection:
        connection.require("SELECT", database)
        while batch := [words("SET", key, value) for key in islice(remaining, min(1000, 1 + PIPELINE_BYTES // value_bytes))]:
            errors += [reply for reply in connection.pipeline(batch) if reply.is_error]
    return errors


@dataclass
class Load:
    """What a background writer has done so far."""

    written_bytes: int = 0
    errors: list[Reply] = field(default_factory=list)


@contextmanager
def writing(node: Node, database: int, keys: Sequence[str], value_bytes: int, per_second: float) -> Iterator[Load]:
    """Overwrites the keys in turn, as a plain client and at most at this rate."""
    load, stopping = Load(), threading.Event()

    def write() -> None:
        with closing(connect(node, database)) as connection:
            for key in cycle(keys):
                connection.send([words("SET", key, os.urandom(value_bytes))])
                is_last = stopping.wait(1 / per_second)
                if (reply := connection.read()).is_error:
                    load.errors.append(reply)
                else:
                    load.written_bytes += value_bytes
                if is_last:
                    return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield load
        finally:
            stopping.set()
        writer.result()


class Rig(Cluster):
    """`stack` kills the nodes and deletes their data, which is on a real disk."""

    def __init__(self, stack: ExitStack, binary: str, options: Sequence[str]) -> None:
        self.stack, self.binary = stack, binary
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-scale-")))
        count = len(options)
        ports = free_ports(3 * count)
        self.join = ",".join(f"{HOST}:{port}" for port in ports[2 * count :])
        super().__init__(binary, [self.spawn(f"--bootstrap-expect={count} {own}", ports[at::count]) for at, own in enumerate(options)])
        self.wait_for_protocol()

    def spawn(self, options: str, ports: list[int]) -> Node:
        node = Node([self.binary, "start", "--allow-faults", f"--join={self.join}", *options.split()], self.directory, ports, ())
        self.stack.callback(node.kill)
        return node

    def add(self, options: str) -> Node:
        """Joins a new node."""
        node = self.spawn(options, free_ports(3))
        self.nodes.append(node)
        wait_for("the new node", lambda: node.status()["ready"])
        return node

    def stop(self, node: Node) -> None:
        """Stops a node gracefully."""
        node.process.terminate()
        if code := node.process.wait(LIMIT_S):
            raise AssertionError(f"a node exited with {code}:\n{node.log.read_text()[-4000:]}")

    def resume(self, node: Node) -> None:
        node.start()
        wait_for("the restarted node", lambda: node.status()["ready"])

    def run(self, node: Node, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs a subcommand of `quartet` against a node."""
        return subprocess.run([self.binary, *arguments, f"--at={HOST}:{node.resp_port}"], capture_output=True, text=True, check=False)


@contextmanager
def start(options: Sequence[str], binary: str | None = None) -> Iterator[Rig]:
    """Starts a node for each line of options."""
    with ExitStack() as stack:
        yield Rig(stack, binary or os.environ["QUARTET_BIN"], options)
