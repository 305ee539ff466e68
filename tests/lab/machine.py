"""The directories, ports and limits of the machine that runs a test."""

import os
import random
import resource
import shutil
import socket
import tempfile
from collections import deque
from contextlib import ExitStack, suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Where .ci/run installs programs.
TOOLS = ROOT / "target/gate"
HOST = "127.0.0.1"
MIB = 1 << 20

# Their servers may not listen yet.
_recent_ports: deque[int] = deque(maxlen=64)


def free_port(span: int = 0) -> int:
    """A port in TEST_PORTS=FIRST-LAST, at least `span` below the last."""
    # The default lies below the ports of outgoing connections.
    first, last = map(int, os.environ.get("TEST_PORTS", "12000-29999").split("-"))
    ports = range(first, last - span + 1)
    for port in sorted(random.sample(ports, min(len(ports), 500)), key=_recent_ports.count):
        with suppress(OSError), socket.create_server((HOST, port)):
            _recent_ports.append(port)
            return port
    raise AssertionError(f"no port from {first} to {last - span} is free; widen TEST_PORTS")


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def scratch(stack: ExitStack, parent: str | None = None) -> Path:
    """A new directory, which `stack` deletes."""
    return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-lab-", dir=parent)))


def memory_directory() -> str | None:
    """Quartet calls fsync for every write, which costs nothing on a memory file system."""
    return "/dev/shm" if os.access("/dev/shm", os.W_OK) and shutil.disk_usage("/dev/shm").free > 2 << 30 else None


def raise_file_limit() -> int:
    """Allows as many open files as possible, and returns their number."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    return most
