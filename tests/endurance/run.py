#!/usr/bin/env python3
"""Runs a mix of applications on clusters of QUARTET_BIN, while one node fails for minutes. It needs root.

The majority must serve without errors after the failover, memory and traffic must stay within the
bounds of checks.py, and no acknowledged write may be lost.
"""

import argparse
import os
import signal
import sys
import tempfile
import traceback
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parent.parent / name) for name in ("differential", "monitoring")]

from cases import CASES, Case
from cluster import Cluster
from scenario import Scenario

# A shorter outage would not outlast the sessions.
SHORTEST_OUTAGE_S = 15


def run(binary: Path, case: Case, outage_s: float, deadline_ms: int) -> bool:
    print(f"{case.name}: {case}")
    findings: dict[str, list[str]] = defaultdict(list)
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-endurance-")))
        cluster = Cluster(stack, binary, directory, case)
        try:
            for subject, detail in Scenario(stack, cluster, case, outage_s, deadline_ms).findings():
                findings[subject].append(detail)
        except (AssertionError, OSError):
            findings["the case did not finish"].append(traceback.format_exc())
            for node in cluster.nodes:
                print(f"The end of {node.log.name}:", *node.log.read_text().splitlines()[-20:], sep="\n")
    for subject, details in findings.items():
        print(f"  FAILED: {subject} ({len(details)} times)", *dict.fromkeys([details[0], details[-1]]), sep="\n    ")
    return not findings


def main() -> int:
    cases = {case.name: case for case in CASES}
    listing = "cases:\n" + "\n".join(f"  {name:18}{case}" for name, case in cases.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=cases, metavar="CASE", help="run this case; can be repeated")
    parser.add_argument("--outage", type=int, default=180, metavar="SECONDS", help="after the failover (default: %(default)s)")
    parser.add_argument(
        "--deadline", type=int, default=2000, metavar="MS", help="of each request; raise it on a busy machine (default: %(default)s)"
    )
    options = parser.parse_args()
    binary = Path(os.environ.get("QUARTET_BIN", "")).resolve()
    if not binary.is_file():
        parser.error("QUARTET_BIN must name the quartet binary")
    if os.geteuid() != 0:
        parser.error("network namespaces need root")
    if options.outage < SHORTEST_OUTAGE_S or options.deadline < 1:
        parser.error(f"--outage must be at least {SHORTEST_OUTAGE_S}, and --deadline at least 1")
    # Unwinding kills the nodes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    results = [run(binary, cases[name], options.outage, options.deadline) for name in options.only or cases]
    print(f"{results.count(True)} passed, {results.count(False)} failed, 0 skipped")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
