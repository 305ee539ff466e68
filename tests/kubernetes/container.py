"""Runs the binary as a container would, without a container engine. This needs root and bubblewrap.

The process is PID 1 of its own namespace, has no root rights, and sees a read-only root with only
the system's libraries, a few of the image's tools, and its volumes. It shares the host's network,
so `--listen=0.0.0.0` is replaced with a loopback address of its own. Host names resolve only
through `Network`.
"""

import contextlib
import itertools
import json
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from .support import BINARY, Result, attempt

# The programs of the base image that the chart's scripts use.
IMAGE_TOOLS = ["/bin/sh", "/usr/bin/cut", "/usr/bin/getent", "/usr/bin/grep", "/usr/bin/sort"]


class Network:
    """Assigns addresses, and publishes host names to all of its containers."""

    numbers = itertools.count()

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir()
        directory.chmod(0o755)
        self.write("nsswitch.conf", "hosts: files\n")
        self.publish({})

    def write(self, name: str, text: str) -> None:
        partial = self.directory / "partial"
        partial.write_text(text)
        partial.chmod(0o644)
        partial.rename(self.directory / name)

    def new_address(self) -> str:
        high, low = divmod(next(self.numbers), 250)
        return f"127.0.{28 + high}.{1 + low}"

    def publish(self, addresses: Mapping[str, str]) -> None:
        self.write("hosts", "".join(f"{address} {name}\n" for name, address in addresses.items()))


@dataclass
class Container:
    network: Network
    address: str
    user: int
    group: int
    environment: dict[str, str] = field(default_factory=dict)
    # The source and whether it is read-only, by mount point.
    mounts: dict[str, tuple[Path, bool]] = field(default_factory=dict)
    binary: Path = BINARY
    entry_point: Sequence[str] = ("/usr/bin/quartet",)

    def command(self, arguments: Sequence[str], *options: str) -> list[str]:
        words = ["bwrap", *options, "--die-with-parent", "--unshare-pid", "--as-pid-1", "--clearenv"]
        words += ["--proc", "/proc", "--dev", "/dev", "--chdir", "/", "--setenv", "PATH", "/usr/bin"]
        parents = {str(parent) for path in self.mounts for parent in Path(path).parents}
        for parent in sorted(parents | {"/bin", "/etc", "/run", "/usr", "/usr/bin"}):
            words += ["--dir", parent]
        for path in ("/lib", "/lib64", "/usr/lib", "/usr/bin/setpriv", *IMAGE_TOOLS):
            words += ["--ro-bind-try", path, path]
        words += ["--ro-bind", str(self.binary), "/usr/bin/quartet"]
        words += ["--ro-bind", str(self.network.directory), "/run/network"]
        for name in ("hosts", "nsswitch.conf"):
            words += ["--symlink", f"/run/network/{name}", f"/etc/{name}"]
        for path, (source, is_read_only) in self.mounts.items():
            words += ["--ro-bind" if is_read_only else "--bind", str(source), path]
        for name, value in self.environment.items():
            words += ["--setenv", name, value]
        words += ["--remount-ro", "/", "/usr/bin/setpriv", f"--reuid={self.user}", f"--regid={self.group}"]
        words += ["--clear-groups", "--no-new-privs", "--pdeathsig=KILL", *self.entry_point]
        return words + [word.replace("--listen=0.0.0.0", f"--listen={self.address}") for word in arguments]

    def execute(self, *arguments: str) -> Result:
        """Runs `quartet` with these arguments beside the main process, like `kubectl exec`."""
        return attempt(*self.command(arguments))


class Process:
    """The main process of a container."""

    def __init__(self, container: Container, arguments: Sequence[str], log: Path) -> None:
        reader, writer = os.pipe()
        with log.open("ab") as file, open(reader) as information:
            command = container.command(arguments, "--info-fd", str(writer))
            self.sandbox = subprocess.Popen(command, stdout=file, stderr=file, pass_fds=[writer])
            os.close(writer)
            # bubblewrap does not forward signals.
            self.pid = int(json.load(information)["child-pid"])

    def exit_code(self) -> int | None:
        return self.sandbox.poll()

    def send(self, number: signal.Signals) -> None:
        if self.exit_code() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        self.sandbox.wait()
