#!/usr/bin/env python3
"""Checks the instructions and allocations of the request path against `budget.json`. valgrind counts them.

`python3 -m tests.instructions.run` fails if a piece needs over 10 % more, and `--record` rewrites the budget.
The pieces are those of the benchmark `hot_paths` of the crate `node`. A piece in capitals is
the whole path of that command through three nodes. `*16` sends it in pipelines of 16 that are
ordered by slot, and `*16-ordered` in such with the full order.
"""

import json
import os
import platform
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .benchmarks import built

BUDGET = Path(__file__).with_name("budget.json")
TIMES = 2048
TOLERANCE = 1.1
ALLOCATOR_CALLS = re.compile(r"^cfn=(?:malloc|calloc|realloc)\b.*\ncalls=(\d+)", re.MULTILINE)


def totals(program, piece, times):
    """The instructions and allocations of one run, without its setup, which is the first profile."""
    with tempfile.TemporaryDirectory() as directory:
        counter = ["valgrind", "-q", "--tool=callgrind", "--compress-strings=no", f"--callgrind-out-file={directory}/profile"]
        subprocess.run([*counter, "--dump-before=hot_paths::boundary", program, piece, str(times)], check=True)
        text = Path(directory, "profile.2").read_text()
    allocations = sum(map(int, ALLOCATOR_CALLS.findall(text)))
    if not allocations:
        raise SystemExit("valgrind has found no call of the allocator")
    return int(re.search(r"^summary: (\d+)", text, re.MULTILINE)[1]), allocations


def main(option=None):
    budget = json.loads(BUDGET.read_text())
    if platform.machine() != "x86_64":
        print(f"the budget is for x86-64\n0 passed, 0 failed, {len(budget)} skipped")
        return 0
    program = built("hot_paths")

    def count(piece):
        instructions, allocations = totals(program, piece, TIMES)
        return {"instructions": instructions // TIMES, "allocations": round(allocations / TIMES, 1)}

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        counts = dict(zip(budget, pool.map(count, budget), strict=True))
    if option == "--record":
        budget = counts
        BUDGET.write_text("{\n" + ",\n".join(f"  {json.dumps(piece)}: {json.dumps(counts[piece])}" for piece in counts) + "\n}\n")
    over = [piece for piece in budget if any(counts[piece][unit] > TOLERANCE * most for unit, most in budget[piece].items())]
    for piece, counted in counts.items():
        figures = ", ".join(f"{number} {unit} (budget {budget[piece][unit]})" for unit, number in counted.items())
        print(f"{'not ok' if piece in over else 'ok'} {piece}: {figures}")
    print(f"{len(budget) - len(over)} passed, {len(over)} failed, 0 skipped")
    return 1 if over else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
