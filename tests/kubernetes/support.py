"""Paths, ports and small helpers that the other modules share."""

import os
import subprocess
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from tests.lab import ROOT, wait_for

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


wait_until = partial(wait_for, limit_s=WAIT_LIMIT_S, pause_s=0.2, ignoring=())


def attempt(*words: object, environment: Mapping[str, str] | None = None, stdin: str = "") -> Result:
    """Runs a command. It inherits only PATH, so it cannot find a real cluster or a proxy."""
    variables = {"PATH": os.environ["PATH"], **(environment or {})}
    command = list(map(str, words))
    return subprocess.run(
        command, env=variables, input=stdin, capture_output=True, text=True, timeout=WAIT_LIMIT_S, check=False
    )
