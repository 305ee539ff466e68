"""Programs that run in the background, and commands that run to their end."""

import os
import re
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .results import expect

Completed = subprocess.CompletedProcess[str]


class Process(subprocess.Popen[bytes]):
    """Appends its output to `log`, and is killed after a `with` block. `options` are for Popen."""

    def __init__(self, command: Iterable[object], log: Path, **options: Any) -> None:
        self.command, self.log, self._options = [*map(str, command)], log, options
        with log.open("ab") as file:
            super().__init__(self.command, **{"stdout": file, "stderr": file, **options})

    def __exit__(self, *_: object) -> None:
        self.end()

    def __str__(self) -> str:
        return f"{self.command} with the exit code {self.returncode}:\n{self.log.read_text(errors='replace')[-4000:]}"

    def end(self) -> None:
        self.kill()
        self.wait()

    def restarted(self) -> "Process":
        self.end()
        return Process(self.command, self.log, **self._options)

    def stop(self, limit_s: float = 60) -> None:
        """Sends SIGTERM, and requires a clean exit."""
        with self:
            self.terminate()
            expect(self.wait(limit_s) == 0, self)

    def running(self) -> "Process":
        """Requires that it has not exited."""
        expect(self.poll() is None, self)
        return self

    def memory_bytes(self, field: str) -> int:
        """A size in /proc/PID/status, such as VmRSS or its peak, VmHWM."""
        return 1024 * int(re.findall(rf"{field}:\s*(\d+) kB", Path(f"/proc/{self.pid}/status").read_text())[0])

    def cpu_s(self) -> float:
        """The time of all threads, on the clock that clock_getcpuclockid(3) would return."""
        return time.clock_gettime(~self.pid << 3 | 2)


@contextmanager
def frozen(*pids: int) -> Iterator[None]:
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def attempt(*command: object, limit_s: float | None = 120, **environment: str) -> Completed:
    """Runs a command that may fail."""
    return subprocess.run([*map(str, command)], env=os.environ | environment, capture_output=True, text=True, timeout=limit_s)


def stdout_of(done: Completed) -> str:
    """Requires that the command has succeeded."""
    expect(done.returncode == 0, f"{done.args[-12:]} exited with {done.returncode}: {done.stdout[-4000:]}{done.stderr}")
    return done.stdout


def output(*command: object, **options: Any) -> str:
    """Runs a command that must succeed. `options` are for `attempt`."""
    return stdout_of(attempt(*command, **options))


def expect_rejection(done: Completed, reason: str) -> None:
    expect(done.returncode and reason in done.stderr, f"expected a rejection with {reason!r}, got {done.returncode}: {done.stderr}")
