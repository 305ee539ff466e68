"""Control groups with a memory limit and no swap, as a container has. They need root."""

from contextlib import ExitStack
from pathlib import Path
from tempfile import mkdtemp

from tests.lab import expect, wait_for

MOUNT = Path("/sys/fs/cgroup")


def parent_group() -> tuple[Path, bool]:
    """The group below which a test creates its own, and whether that is of version 1."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in groups:
        return MOUNT / "memory" / groups["memory"].lstrip("/"), True
    # In version 2, a group that has processes cannot limit the memory of its children.
    own = MOUNT / groups[""].lstrip("/")
    for group in (own, *own.parents):
        if group.is_relative_to(MOUNT) and "memory" in (group / "cgroup.subtree_control").read_text().split():
            return group, False
    raise AssertionError(f"no control group above {own} has the memory controller")


class Container:
    """`stack` removes the group, so its processes must be registered there later."""

    def __init__(self, stack: ExitStack, memory_bytes: int) -> None:
        parent, self._is_version_1 = parent_group()
        expect(parent.is_dir(), f"{parent} does not exist; mount the control groups")
        self.path = Path(mkdtemp(prefix="quartet-test-", dir=parent))
        stack.callback(wait_for, f"the removal of {self.path}", self._remove)
        if self._is_version_1:
            limits = {"memory.limit_in_bytes": memory_bytes, "memory.memsw.limit_in_bytes": memory_bytes}
        else:
            limits = {"memory.max": memory_bytes, "memory.swap.max": 0}
        for name, value in limits.items():
            # A kernel without swap accounting lacks the second file.
            if (self.path / name).exists():
                (self.path / name).write_text(str(value))
        # Runs the command that follows it inside the group.
        self.wrapper = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.path / "cgroup.procs")]

    def kills(self) -> int:
        """The number of processes that the kernel has killed for lack of memory."""
        events = (self.path / ("memory.oom_control" if self._is_version_1 else "memory.events")).read_text()
        return int(dict(line.split() for line in events.splitlines())["oom_kill"])

    def _remove(self) -> bool:
        self.path.rmdir()
        return True
