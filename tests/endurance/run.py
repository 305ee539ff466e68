"""Runs a mix of applications on clusters of QUARTET_BIN, while one node fails for minutes. It needs root.

The majority must serve without errors after the failover, memory and traffic must stay within the
bounds of checks.py, and no acknowledged write may be lost.

These are two of the simulator's endurance cases at the full rates, to check sockets and resident
memory. Raise --deadline on a busy machine.
"""

import argparse
import os
import traceback
from collections import defaultdict
from contextlib import ExitStack

from tests.lab import Results, print_logs, quartet_binary, run_suite

from .cases import CASES, Case
from .cluster import CaseCluster
from .scenario import Scenario

# A shorter outage would not outlast the sessions.
SHORTEST_OUTAGE_S = 15


def run(case: Case, outage_s: float, deadline_ms: int) -> bool:
    print(f"{case.name}: {case}")
    findings: dict[str, list[str]] = defaultdict(list)
    with ExitStack() as stack:
        cluster = CaseCluster(stack, quartet_binary(), case)
        try:
            for subject, detail in Scenario(stack, cluster, case, outage_s, deadline_ms).findings():
                findings[subject].append(detail)
        except (AssertionError, OSError):
            findings["the case did not finish"].append(traceback.format_exc())
            print_logs(node.log for node in cluster.nodes)
    for subject, details in findings.items():
        print(f"  FAILED: {subject} ({len(details)} times)", *dict.fromkeys([details[0], details[-1]]), sep="\n    ")
    return not findings


def main(results: Results) -> None:
    cases = {case.name: case for case in CASES}
    listing = "cases:\n" + "\n".join(f"  {name:18}{case}" for name, case in cases.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=cases, metavar="CASE", help="run this case; can be repeated")
    parser.add_argument("--outage", type=int, default=180, metavar="SECONDS", help="after the failover (default: %(default)s)")
    parser.add_argument(
        "--deadline", type=int, default=2000, metavar="MS", help="of each request; raise it on a busy machine (default: %(default)s)"
    )
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("network namespaces need root")
    if options.outage < SHORTEST_OUTAGE_S or options.deadline < 1:
        parser.error(f"--outage must be at least {SHORTEST_OUTAGE_S}, and --deadline at least 1")
    for name in options.only or cases:
        results.record(name, run(cases[name], options.outage, options.deadline))


if __name__ == "__main__":
    run_suite(main)
