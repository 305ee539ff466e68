#!/usr/bin/env python3
"""Holds the hot pieces of a request's way to the instructions of `budget.json`. They are counted by valgrind, and not timed.

`run.py PROGRAM` fails if a piece needs over 10 % more. `run.py PROGRAM --record` writes the budget anew.
PROGRAM is the example `hot_paths` of the crate `node`, as `cargo test --workspace` builds it. A piece in capitals is the whole way
of that command through three cores: for a write from the proposal to the log, and to the state of each replica.
"""

import json
import os
import platform
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BUDGET = Path(__file__).with_name("budget.json")
TIMES = 2048
TOLERANCE = 1.1


def instructions(program, piece, times):
    counter = ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]
    said = subprocess.run([*counter, program, piece, str(times)], capture_output=True, text=True, check=True).stderr
    return int(re.search(r"I\s+refs:\s+([\d,]+)", said)[1].replace(",", ""))


def main(program, option=None):
    budget = json.loads(BUDGET.read_text())
    if platform.machine() != "x86_64":
        print(f"the budget is of x86-64\n0 passed, 0 failed, {len(budget)} skipped")
        return 0
    # What a run needs to begin is in both counts.
    def count(piece):
        return (instructions(program, piece, TIMES) - instructions(program, piece, 0)) // TIMES

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        counts = dict(zip(budget, pool.map(count, budget), strict=True))
    if option == "--record":
        budget = counts
        BUDGET.write_text(json.dumps(counts, indent=2) + "\n")
    over = [piece for piece in budget if counts[piece] > TOLERANCE * budget[piece]]
    for piece, count in counts.items():
        print(f"{'not ok' if piece in over else 'ok'} {piece}: {count} instructions, the budget is {budget[piece]}")
    print(f"{len(budget) - len(over)} passed, {len(over)} failed, 0 skipped")
    return 1 if over else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
