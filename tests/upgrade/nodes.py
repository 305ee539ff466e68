"""Node processes that can be restarted with another binary, and the build of an earlier release."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from wire import Error, Wire

ROOT = Path(__file__).resolve().parents[2]
STOP_LIMIT_S = 60
CLUSTER_SECRET = "the secret of the upgrade test"


def build_release(commit: str) -> Path:
    """Builds a commit of this repository, unless its binary is already in target/gate."""
    binary = ROOT / f"target/gate/releases/quartet-{commit}"
    if not binary.exists():
        binary.parent.mkdir(parents=True, exist_ok=True)
        # Outside the repository, so that its cargo configuration does not apply.
        with tempfile.TemporaryDirectory(prefix="quartet-release-") as source:
            archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
            build = ["cargo", "build", "--locked", "--bin", "quartet", "--target-dir", "target"]
            subprocess.run(build, cwd=source, check=True)
            partial = binary.with_suffix(".partial")
            shutil.copy(Path(source, "target/debug/quartet"), partial)
            partial.rename(binary)
    return binary


class Node:
    """One of `count` nodes, which use four ports each from `first_port` upward.

    Other nodes reach it at `proxy_address`, which the caller must forward to `peer_address`.
    """

    def __init__(self, index: int, count: int, first_port: int, directory: Path, binary: Path, *options: str):
        port = first_port + 4 * index
        peers = ",".join(f"127.0.0.1:{first_port + 4 * other + 3}" for other in range(count))
        self.address, self.log = ("127.0.0.1", port), directory / f"{port}.log"
        self.peer_address, self.proxy_address = ("127.0.0.1", port + 2), ("127.0.0.1", port + 3)
        self.data = directory / str(port)
        self.environment = {**os.environ, "QUARTET_CLUSTER_SECRET": CLUSTER_SECRET}
        self.arguments = ["start", "--data", str(self.data), *options]
        self.arguments += f"--resp-port {port} --http-port {port + 1} --peer-port {port + 2}".split()
        self.arguments += ["--advertise-peer", f"127.0.0.1:{port + 3}"]
        self.arguments += ["--bootstrap-expect", str(count), "--join", peers]
        # Whether clients may connect. They may not while the whole cluster restarts.
        self.takes_load = True
        # The processes that have received SIGTERM or SIGKILL.
        self.stopped: list[subprocess.Popen[bytes]] = []
        self.process = self.spawn(binary)

    def __str__(self) -> str:
        return f"port {self.address[1]}"

    def spawn(self, binary: Path) -> subprocess.Popen[bytes]:
        with self.log.open("ab") as log:
            return subprocess.Popen([binary, *self.arguments], stdout=log, stderr=log, env=self.environment)

    def stop(self) -> None:
        self.stopped.append(self.process)
        self.process.terminate()
        if code := self.process.wait(STOP_LIMIT_S):
            raise RuntimeError(f"the node at {self} exited with {code} after SIGTERM")

    def restart(self, binary: Path) -> None:
        self.stop()
        self.process = self.spawn(binary)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def status(self) -> dict[str, Any]:
        """The reply to QUARTET STATUS, or an empty one while the node does not serve."""
        if (code := self.process.poll()) is not None:
            raise RuntimeError(f"the node at {self} exited with {code}")
        try:
            with Wire(self.address) as wire:
                reply = wire.do("QUARTET", "STATUS")
        except (ConnectionError, EOFError):
            return {}
        return {} if isinstance(reply, Error) else dict(json.loads(reply))
