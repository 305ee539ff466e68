"""Starts and stops the two systems under comparison: one Redis server and a Quartet cluster."""

import json
import os
import random
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from resp import Address, Connection

START_TIMEOUT_S = 120
STOP_TIMEOUT_S = 60
START_ATTEMPTS = 5
# `quartet dev` also listens up to this far above its first port.
PORT_SPAN = 464
INSTALLED_REDIS = Path(__file__).resolve().parents[2] / "target/gate/redis-server/bin/redis-server"
# A high `hz` makes Redis notice the short timeouts of blocking commands at once.
FAST_REDIS = ("--save", "", "--hz", "500")


class SetupError(Exception):
    """The servers could not be started, or did not stop cleanly."""


@dataclass(frozen=True)
class Servers:
    redis: Address
    nodes: list[Address]
    standalone: list[Address]
    sentinels: list[Address]
    http: list[Address]
    redis_version: str


def wait_until(condition: Callable[[], bool], timeout_s: float) -> bool:
    deadline = time.monotonic() + timeout_s
    pause_s = 0.0005
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause_s)
        pause_s = min(pause_s * 2, 0.05)
    return True


def stop(process: subprocess.Popen[bytes]) -> int:
    process.terminate()
    try:
        return process.wait(STOP_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        process.kill()
        return process.wait()


@contextmanager
def serve(
    command: Callable[[int, str], list[str]],
    is_ready: Callable[[str], bool],
    ports: range,
    has_all_ports: Callable[[str], bool] = lambda _: True,
) -> Iterator[tuple[int, str]]:
    """Runs a server on a free port, and yields the port and what the server has printed on stdout."""
    for _ in range(START_ATTEMPTS):
        port = random.randrange(ports.start, ports.stop - PORT_SPAN)
        with tempfile.TemporaryDirectory(prefix="quartet-differential-", dir=memory_directory()) as directory:
            out, err, argv = Path(directory, "stdout"), Path(directory, "stderr"), command(port, directory)
            with out.open("wb") as stdout, err.open("wb") as stderr:
                # Redis collates `SORT ... ALPHA` by its locale.
                process = subprocess.Popen(argv, stdout=stdout, stderr=stderr, env={**os.environ, "LC_ALL": "C"})
            try:
                started = has_started(process, out, is_ready) and has_all_ports(out.read_text())
                if started:
                    yield port, out.read_text()
            finally:
                status = stop(process)
            log = (out.read_text() + err.read_text())[-4000:]
            if started and status != 0:
                raise SetupError(f"{argv[0]} exited with status {status}:\n{log}")
            if started:
                return
    raise SetupError(f"{argv[0]} did not start:\n{log}")


def has_started(process: subprocess.Popen[bytes], out: Path, is_ready: Callable[[str], bool]) -> bool:
    return wait_until(lambda: process.poll() is not None or is_ready(out.read_text()), START_TIMEOUT_S) and process.poll() is None


def memory_directory() -> str | None:
    """Quartet calls fsync for every write, which costs nothing on a memory file system."""
    return "/dev/shm" if os.access("/dev/shm", os.W_OK) and free_bytes("/dev/shm") > 2 << 30 else None


def free_bytes(path: str) -> int:
    stats = os.statvfs(path)
    return stats.f_bavail * stats.f_frsize


def version_at(address: Address) -> str:
    connection = Connection(address)
    try:
        return connection.info("server", "redis_version")
    finally:
        connection.close()


def addresses(description: str, field: str) -> list[Address]:
    """`description` is the output of `quartet dev --json`."""
    pairs = [node[field].rsplit(":", 1) for node in json.loads(description)["nodes"] if node[field]]
    return [(host, int(port)) for host, port in pairs]


def default_redis() -> str:
    return os.environ.get("REDIS_SERVER") or (str(INSTALLED_REDIS) if INSTALLED_REDIS.exists() else "redis-server")


@contextmanager
def start_redis(redis_server: str, ports: range, options: Sequence[str] = FAST_REDIS) -> Iterator[Address]:
    def redis_command(port: int, directory: str) -> list[str]:
        return [redis_server, "--bind", "127.0.0.1", "--port", str(port), "--dir", directory, *options]

    with serve(redis_command, lambda out: "Ready to accept connections" in out, ports) as (port, _):
        yield "127.0.0.1", port


@contextmanager
def start(redis_server: str, quartet: str, node_count: int, ports: range, redis_options: Sequence[str] = ()) -> Iterator[Servers]:
    def quartet_command(port: int, directory: str) -> list[str]:
        return [quartet, "dev", "--json", "--nodes", str(node_count), "--data", f"{directory}/data", "--port", str(port)]

    def has_all_ports(description: str) -> bool:
        return all(len(addresses(description, field)) == node_count for field in ("standalone", "sentinel"))

    with ExitStack() as stack:
        redis = stack.enter_context(start_redis(redis_server, ports, (*FAST_REDIS, *redis_options)))
        _, ready = stack.enter_context(serve(quartet_command, lambda out: out.endswith("\n"), ports, has_all_ports))
        nodes = addresses(ready, "resp")
        found, needed = version_at(redis), version_at(nodes[0])
        if [*map(int, found.split("."))] < [*map(int, needed.split("."))]:
            raise SetupError(f"{redis_server} is Redis {found}, but Quartet reports {needed}; pass a newer one with --redis")
        yield Servers(redis, nodes, addresses(ready, "standalone"), addresses(ready, "sentinel"), addresses(ready, "http"), found)
