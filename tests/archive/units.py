"""A node and an archiver under the restrictions of their systemd units, which `sandbox` reproduces."""

import re
import sys
from pathlib import Path

from tests.lab import ROOT, Process, quartet_binary

from .rig import Rig

ARCHIVE = "/var/lib/quartet-archive"


def sandbox(rig: Rig, unit: str) -> list[str]:
    """The start of a command line. The unit's state directory is the one with its name in the rig."""
    (state := rig.directory / unit).mkdir(exist_ok=True)
    return ["unshare", "--mount", sys.executable, "-m", "tests.archive.sandbox", str(ROOT / f"packaging/{unit}.service"), str(state)]


def assert_restricted(process: Process) -> None:
    status = Path(f"/proc/{process.pid}/status").read_text()
    assert all(re.search(line, status) for line in (r"NoNewPrivs:\s1", r"Seccomp:\s2", r"CapEff:\s0+\n")), status
    assert not Path(f"/proc/{process.pid}/root/proc/meminfo").exists()


def run_units(rig: Rig, *options: str) -> None:
    node = rig.cluster.define("--shards=8", *options, wrapper=sandbox(rig, "quartet"))
    node.data = Path("/var/lib/quartet")
    rig.start(0)
    program = [*sandbox(rig, "quartet-archiver"), quartet_binary()]

    # Only its state directory is writable.
    rig.location = "/mnt/backup"
    rig.await_failure(rig.spawn(program=program), "Read-only file system")
    rig.location = ARCHIVE
    archiver = rig.follow("--keep-for", "7d", program=program)
    for process in (node.process, archiver):
        assert_restricted(process)
    with rig.transferring(node):
        rig.await_transfers()
    rig.stop(archiver)
    assert rig.transfers_in(rig.directory / "quartet-archiver") == set(rig.acknowledged)

    rig.cluster.stop(node)
    rig.cluster.resume(node)
    rig.use_minio()
    rig.stop(rig.follow("--keep-for", "7d", program=program))
    assert rig.transfers_in(rig.location) == set(rig.acknowledged)


def units(rig: Rig) -> None:
    run_units(rig)


def units_with_automatic_limit(rig: Rig) -> None:
    run_units(rig, "--memory-limit=auto")
    assert rig.cluster.nodes[0].status()["memory_limit_bytes"]


CASES = (units, units_with_automatic_limit)
