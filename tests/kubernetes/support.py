"""Paths, ports and small helpers that the other modules share."""

import os
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "packaging/helm/quartet"
BINARY = Path(os.environ.get("QUARTET_BIN", "")).resolve()
TOOLS = Path(os.environ.get("KUBERNETES_TOOLS", ROOT / "target/gate/kubernetes/bin")).resolve()

# Each container listens on its own loopback address, so all nodes share these ports.
NODE_PORTS = {"resp": 28001, "http": 28101, "peer": 28201, "standalone": 28379, "sentinel": 28449}
ETCD_PORT, ETCD_PEER_PORT, API_PORT, S3_PORT = 28900, 28901, 28902, 28903
# Only ends a hang.
WAIT_LIMIT_S = 300

Json = dict[str, Any]
Result = subprocess.CompletedProcess[str]


class Failure(Exception):
    """A check has failed."""


def expect(is_true: object, message: str) -> None:
    if not is_true:
        raise Failure(message)


def wait_until(what: str, is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_LIMIT_S
    while not is_true():
        expect(time.monotonic() < deadline, f"timed out waiting for {what}")
        time.sleep(0.2)


def attempt(*words: object, environment: Mapping[str, str] | None = None, stdin: str = "") -> Result:
    """Runs a command. It inherits only PATH, so it cannot find a real cluster or a proxy."""
    variables = {"PATH": os.environ["PATH"], **(environment or {})}
    command = list(map(str, words))
    return subprocess.run(
        command, env=variables, input=stdin, capture_output=True, text=True, timeout=WAIT_LIMIT_S, check=False
    )


def output(result: Result) -> str:
    """The standard output of a command that must have succeeded."""
    command = " ".join(result.args[-12:])
    expect(result.returncode == 0, f"`{command}` exited with {result.returncode}: {result.stdout}{result.stderr}")
    return result.stdout


def expect_rejection(result: Result, reason: str) -> None:
    message = f"expected a rejection with {reason!r}, got {result.returncode}: {result.stderr}"
    expect(result.returncode != 0 and reason in result.stderr, message)


def stop(process: "subprocess.Popen[bytes]") -> None:
    process.kill()
    process.wait()
