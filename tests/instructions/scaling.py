#!/usr/bin/env python3
"""Checks that no command that touches a fixed part of a value needs twice the instructions at 100 times the size.

The commands are those of the benchmark `command_costs` of the crate `datatypes`. valgrind counts.
"""

import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .benchmarks import built

SIZES = (200, 20_000)
MOST_GROWTH = 2
MEASURED = "command_costs::measured"


def counts(program: str, size: int) -> dict[str, int]:
    """The instructions of each case. callgrind writes one numbered file for each call of the measured function."""
    with tempfile.TemporaryDirectory() as directory:
        options = [f"--zero-before={MEASURED}", f"--dump-after={MEASURED}", f"--callgrind-out-file={directory}/case"]
        cases = subprocess.check_output(["valgrind", "-q", "--tool=callgrind", *options, program, str(size)], text=True).splitlines()
        profiles = [Path(directory, f"case.{number}").read_text() for number in range(1, len(cases) + 1)]
    return {case: int(re.findall(r"^summary: (\d+)", profile, re.MULTILINE)[0]) for case, profile in zip(cases, profiles, strict=True)}


def main() -> int:
    program = built("command_costs")
    with ThreadPoolExecutor(len(SIZES)) as pool:
        small, large = pool.map(lambda size: counts(program, size), SIZES)
    growth = {case: large[case] / small[case] for case in small}
    over = [case for case in growth if growth[case] > MOST_GROWTH]
    for case in sorted(growth, key=growth.__getitem__)[-len(over) - 5 :]:
        print(f"{'not ok' if case in over else 'ok'} {case}: {small[case]} and {large[case]} instructions, {growth[case]:.2f} times")
    print(f"{len(growth) - len(over)} passed, {len(over)} failed, 0 skipped")
    return 1 if over else 0


if __name__ == "__main__":
    sys.exit(main())
