"""Checks the contract for mixed levels (docs/reference/guarantees.md) on real processes with two workers each.

Needs QUARTET_BIN. Cases whose outcome depends on timing are stories of the simulator instead.
"""

import argparse

from tests.lab import Results, run_suite

from . import parts, rig, scenarios, tables
from .rig import LAYOUTS

PARTS = (parts.concurrent_parts, parts.connected_parts, parts.contention, parts.own_backlog)
WITH_ALL_SHARDS = (
    *(tables.partition, tables.healthy, scenarios.latency, scenarios.jobs, *PARTS),
    *(scenarios.sudden_cut, scenarios.second_outage, scenarios.brief_return),
)
WITH_SOME_SHARDS = (tables.hints, tables.healthy, scenarios.jobs, *PARTS)


def main(results: Results) -> None:
    names = sorted({test.__name__ for test in WITH_ALL_SHARDS + WITH_SOME_SHARDS})
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--layouts", nargs="+", choices=LAYOUTS, default=LAYOUTS, help="default: all")
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="default: all tests")
    parser.add_argument("--keys", type=int, default=200, help="for each row and level (default: %(default)s)")
    options = parser.parse_args()
    if options.keys < 1:
        parser.error("--keys must be at least 1")
    for name in options.layouts:
        possible = WITH_SOME_SHARDS if LAYOUTS[name].lacks_shards else WITH_ALL_SHARDS
        if tests := [test for test in possible if test.__name__ in options.only]:
            with rig.start(results, name, LAYOUTS[name], options.keys) as started:
                for test in tests:
                    test(started)
    if results == Results():
        parser.error("none of these tests runs in these layouts")


if __name__ == "__main__":
    run_suite(main)
