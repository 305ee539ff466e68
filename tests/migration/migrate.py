"""Tests `quartet migrate` and `export --rdb` with real servers.

    QUARTET_BIN=target/release/quartet python3 tests/migration/migrate.py [--server KIND]... [--parallel] [CASE]...
"""

import argparse
import os
import signal
import sys
import time
from multiprocessing import Process
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "differential"))

import contents  # noqa: E402 - they need the modules of that directory
import faults  # noqa: E402
import listpacks  # noqa: E402
import measure  # noqa: E402
import queues  # noqa: E402
import replicas  # noqa: E402
from rig import PROGRAMS, Rig  # noqa: E402

TESTS = [
    *(contents.round_trip, contents.generated_commands, contents.renewed_keys_applied_late, contents.obstacles, contents.permissions),
    *(faults.killed_followers, faults.killed_finish, faults.failed_finish, faults.full_spool, faults.sentinel_failover),
    *(faults.abort_during_finish, faults.mistakes_at_the_switch, faults.three_primaries, queues.there_and_back),
    *(contents.restored_backup, contents.copy_from_disk, contents.small_differences),
    *(replicas.followed_replica, replicas.disconnected_replica, replicas.expired_on_replica, replicas.planned_failover),
    *(listpacks.lengths_in, listpacks.lengths_out, listpacks.large_entries),
]
CASES = {case.__name__: case for case in (*TESTS, measure.figures)}


def unwind_on_sigterm() -> None:
    """Ends the process in a way that stops its cases and servers."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))


def run(name: str, kind: str) -> None:
    """The process of one case."""
    unwind_on_sigterm()
    began, result = time.monotonic(), "FAILED"
    try:
        with Rig(kind) as rig:
            CASES[name](rig)
        result = "ok"
    finally:
        print(f"{result:8}{name} with {kind} ({time.monotonic() - began:.0f} s)", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--server", action="append", choices=PROGRAMS, help="the source's program (default: all)")
    parser.add_argument("--parallel", action="store_true", help="run the cases at once; each copy waits 5 s for its source")
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all but the last)")
    options = parser.parse_args()
    os.environ["QUARTET_BIN"] = os.path.abspath(os.environ["QUARTET_BIN"])
    unwind_on_sigterm()
    names = options.cases or [case.__name__ for case in TESTS]
    processes = [Process(target=run, args=(name, kind), name=name, daemon=True) for kind in options.server or PROGRAMS for name in names]
    for process in processes:
        process.start()
        if not options.parallel:
            process.join()
    for process in processes:
        process.join()
    results = [process.exitcode == 0 for process in processes]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
