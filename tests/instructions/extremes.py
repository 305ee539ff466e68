"""Checks that no command needs far more memory or work than its request, its reply, its data and its estimate show.

The benchmark `extreme_commands` of the crate `sim` draws the commands and measures their memory.
valgrind counts their instructions in a second run.
"""

import argparse
import json
import re
import subprocess
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from tests.lab import MIB, Results, run_suite

from .benchmarks import built

FACTOR = 16
MEASURED = "extreme_commands::measured"

# An estimate leaves out the work that is proportional to the request and the reply, and one removal of the data.
CASE_NS, COMMAND_NS, ELEMENT_NS, BYTES_PER_NS = 100_000, 2_000, 100, 2
# A command without an estimate may need so much that FACTOR times of it stays within the work limit in a transaction
# that reaches the limit on its commands, its arguments or its replies.
SHARE_NS = 8e9 / FACTOR
OWN_COMMAND_NS, OWN_ARGUMENT_NS, OWN_REPLY_BYTE_NS = SHARE_NS / 65_536, SHARE_NS / 2**20, SHARE_NS / (64 * MIB)
# Estimates are for the release build, which runs about three instructions in a nanosecond. The test build needs three
# times as many.
INSTRUCTIONS_PER_NS = 9
# The buffers of a new connection and of the WAL.
CASE_BYTES = 16 * 1024


@dataclass(frozen=True)
class Case:
    case: str
    commands: int
    # None for scripts, which have a budget, and for the commands of the frontend.
    estimate_ns: int | None
    memory_bytes: int
    request_bytes: int
    request_elements: int
    reply_bytes: int
    reply_elements: int
    # The limit at which the node has given up a reply. It counts as the size of that reply, but not as work.
    abandoned_bytes: int
    data_bytes: int
    data_elements: int

    def memory_ratio(self) -> float:
        return self.memory_bytes / (CASE_BYTES + self.request_bytes + self.reply_bytes + self.abandoned_bytes + self.data_bytes)

    def own_estimate_ns(self) -> float:
        return self.commands * OWN_COMMAND_NS + self.request_elements * OWN_ARGUMENT_NS + self.reply_bytes * OWN_REPLY_BYTE_NS

    def work_ratio(self, instructions: int) -> float:
        elements = self.request_elements + self.reply_elements + self.data_elements
        size = self.request_bytes + self.reply_bytes + self.data_bytes
        estimate_ns = self.estimate_ns if self.estimate_ns is not None else self.own_estimate_ns()
        expected_ns = estimate_ns + CASE_NS + self.commands * COMMAND_NS + elements * ELEMENT_NS + size / BYTES_PER_NS
        return instructions / INSTRUCTIONS_PER_NS / expected_ns


def run(command: Sequence[object]) -> list[Case]:
    return [Case(**json.loads(line)) for line in subprocess.check_output([*map(str, command)], text=True).splitlines()]


def memory_ratios(options: argparse.Namespace) -> list[tuple[float, Case]]:
    cases = run([options.program, "memory", options.seed, options.memory_draws, *options.names])
    return [(case.memory_ratio(), case) for case in cases]


def work_ratios(options: argparse.Namespace) -> list[tuple[float, Case]]:
    """callgrind writes one numbered file for each call of the measured function."""
    with tempfile.TemporaryDirectory() as directory:
        counter = ["valgrind", "-q", "--tool=callgrind", f"--zero-before={MEASURED}", f"--dump-after={MEASURED}"]
        # The simulator's own checks do not count.
        counter += ["--toggle-collect=*sample_invariants", "--collect-atstart=yes"]
        cases = run([*counter, f"--callgrind-out-file={directory}/case", options.program, "work", options.seed, options.work_draws, *options.names])
        profiles = (Path(directory, f"case.{number}").read_text() for number in range(1, len(cases) + 1))
        counts = [int(re.findall(r"^summary: (\d+)", profile, re.MULTILINE)[0]) for profile in profiles]
    return [(case.work_ratio(count), case) for case, count in zip(cases, counts, strict=True)]


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="the commands to draw, in lower case (default: all)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--memory-draws", type=int, default=2, help="for each command; 0 skips that run")
    parser.add_argument("--work-draws", type=int, default=2, help="for each command; 0 skips that run")
    options = parser.parse_intermixed_args()
    options.program = built("extreme_commands")
    runs = {"memory": (memory_ratios, options.memory_draws), "work": (work_ratios, options.work_draws)}
    with ThreadPoolExecutor() as pool:
        started = {name: pool.submit(measure, options) for name, (measure, draws) in runs.items() if draws}
    for name, finished in started.items():
        ratios = sorted(finished.result(), key=lambda pair: pair[0])
        for ratio, case in ratios:
            results.check(ratio <= FACTOR, f"{name}, {ratio:.0f} times: {case}")
        print(f"the highest ratio of {name} is {ratios[-1][0]:.1f}: {ratios[-1][1].case}")


if __name__ == "__main__":
    run_suite(main)
