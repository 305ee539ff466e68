"""Checks the contract for mixed levels (docs/guide/consistency.md) on real processes with two workers each.

Needs QUARTET_BIN. Cases whose outcome depends on timing are stories of the simulator instead.
"""

import argparse
import os
import shutil
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "differential"))

import rig
import scenarios
import tables
from rig import Layout

LAYOUTS = {
    "three": Layout([None] * 3),
    "three-far": Layout(["office"] * 2 + ["shop"], round_trip_ms=150),
    "five": Layout([None] * 5),
    "five-near": Layout(["office"] * 4 + ["shop"]),
    "five-far": Layout(["office"] * 4 + ["shop"], round_trip_ms=150),
}
WITH_ALL_SHARDS = (
    *(tables.partition, tables.healthy, scenarios.latency, scenarios.jobs),
    *(scenarios.sudden_cut, scenarios.second_outage, scenarios.brief_return),
)
WITH_SOME_SHARDS = (tables.hints, tables.healthy, scenarios.jobs)


def main() -> int:
    names = sorted({test.__name__ for test in WITH_ALL_SHARDS + WITH_SOME_SHARDS})
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--layouts", nargs="+", choices=LAYOUTS, default=LAYOUTS, help="default: all")
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="default: all tests")
    parser.add_argument("--keys", type=int, default=200, help="for each row and level (default: %(default)s)")
    options = parser.parse_args()
    binary = os.environ.get("QUARTET_BIN", "")
    if not shutil.which(binary) or options.keys < 1:
        parser.error("QUARTET_BIN must name the quartet binary, and --keys must be at least 1")
    verdicts = []
    for name in options.layouts:
        possible = WITH_SOME_SHARDS if LAYOUTS[name].lacks_shards else WITH_ALL_SHARDS
        if tests := [test for test in possible if test.__name__ in options.only]:
            with rig.start(binary, name, LAYOUTS[name], options.keys) as started:
                for test in tests:
                    test(started)
                verdicts += started.verdicts
    if not verdicts:
        parser.error("none of these tests runs in these layouts")
    print(f"{verdicts.count(True)} passed, {verdicts.count(False)} failed, 0 skipped")
    return int(not all(verdicts))


if __name__ == "__main__":
    sys.exit(main())
