"""Tests `quartet migrate` and `export --rdb` with real servers.

    QUARTET_BIN=target/release/quartet python3 tests/migration/migrate.py [--server KIND]... [CASE]...
"""

import argparse
import os
import signal
import sys
import time
import traceback
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "differential"))

import contents  # noqa: E402 - they need the modules of that directory
import faults  # noqa: E402
import measure  # noqa: E402
import queues  # noqa: E402
from rig import PROGRAMS, Rig  # noqa: E402

TESTS = [
    *(contents.round_trip, contents.generated_commands, contents.renewed_keys_applied_late, contents.obstacles, contents.permissions),
    *(faults.killed_followers, faults.killed_finish, faults.failed_finish, faults.full_spool, faults.sentinel_failover),
    *(faults.abort_during_finish, faults.mistakes_at_the_switch, faults.three_primaries, queues.there_and_back),
    contents.restored_backup,
]
CASES = {case.__name__: case for case in (*TESTS, measure.figures)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--server", action="append", choices=PROGRAMS, help="the source's program (default: all)")
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all but the last)")
    options, results = parser.parse_args(), []
    os.environ["QUARTET_BIN"] = os.path.abspath(os.environ["QUARTET_BIN"])
    # Unwind on SIGTERM too, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    for kind in options.server or PROGRAMS:
        for case in [CASES[name] for name in options.cases] or TESTS:
            began = time.monotonic()
            try:
                with Rig(kind) as rig:
                    case(rig)
                results.append(True)
            except Exception:
                traceback.print_exc()
                results.append(False)
            print(f"{'ok' if results[-1] else 'FAILED':8}{case.__name__} with {kind} ({time.monotonic() - began:.0f} s)", flush=True)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
