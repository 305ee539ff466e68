"""Tests `quartet migrate` and `export --rdb` with real servers.

    QUARTET_BIN=target/release/quartet python3 -m tests.migration.migrate [--server KIND]... [--parallel] [CASE]...
"""

import argparse
import os
import sys
from multiprocessing import Process
from pathlib import Path

if not __package__:
    # The manual starts this program by its path, which gives it no package to import from.
    os.environ["PYTHONPATH"] = str(Path(__file__).resolve().parents[2])
    os.execv(sys.executable, [sys.executable, "-m", "tests.migration.migrate", *sys.argv[1:]])

from tests.lab import Results, run_suite, unwind_on_sigterm

from . import advice, contents, faults, late_replicas, listpacks, measure, networks, production, queues, repairs, replicas, resharding, samples
from .rig import PROGRAMS, Rig

TESTS = [
    *(contents.round_trip, contents.generated_commands, contents.renewed_keys_applied_late, contents.obstacles, contents.permissions),
    *(faults.killed_followers, faults.killed_finish, faults.failed_finish, faults.full_spool, faults.sentinel_failover),
    *(faults.abort_during_finish, faults.mistakes_at_the_switch, faults.three_primaries, faults.failover_that_loses_writes, queues.there_and_back),
    *(contents.restored_backup, contents.copy_from_disk, contents.small_differences),
    *(replicas.followed_replica, replicas.disconnected_replica, replicas.expired_on_replica, replicas.planned_failover),
    *(late_replicas.renewed_after_a_repair, late_replicas.unchecked_after_verify, samples.undecodable_sample),
    *(listpacks.lengths_in, listpacks.lengths_out, listpacks.large_entries),
    *(repairs.large_commands, repairs.unknown_commands, repairs.unrepaired_key, faults.interrupted_finish),
    *(resharding.moved_slots, resharding.crowded_slot, resharding.atomically_moved_slots, repairs.released_entries),
    *(networks.broken_connections, networks.killed_node, networks.certificates, advice.hosted_service, advice.carried_over, production.busy_sentinel_group),
]
CASES = {case.__name__: case for case in (*TESTS, measure.figures)}


def run(name: str, kind: str) -> None:
    """The process of one case."""
    unwind_on_sigterm()
    results = Results()
    with results.case(f"{name} with {kind}"), Rig(kind) as rig:
        CASES[name](rig)
    sys.exit(results.failed)


def main(results):
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--server", action="append", choices=PROGRAMS, help="the source's program (default: all)")
    parser.add_argument("--parallel", action="store_true", help="run the cases at once; each copy waits 5 s for its source")
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all but the last)")
    options = parser.parse_args()
    names = options.cases or [case.__name__ for case in TESTS]
    processes = [Process(target=run, args=(name, kind), name=name, daemon=True) for kind in options.server or PROGRAMS for name in names]
    for process in processes:
        process.start()
        if not options.parallel:
            process.join()
    for process in processes:
        process.join()
        results.check(process.exitcode == 0, process.name)


if __name__ == "__main__":
    run_suite(main)
