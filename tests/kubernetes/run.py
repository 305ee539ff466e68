"""Tests the Helm chart, its rendered manifest and the compose file with QUARTET_BIN.

It needs root, bubblewrap, and the programs that `.ci/run --soak` installs in
target/gate/kubernetes/bin (or KUBERNETES_TOOLS). It uses ports between 28001 and 28903 on loopback.
QUARTET_RELEASED_BIN names the previous release's binary, which is otherwise built.
"""

import argparse
import inspect
import sys
from collections.abc import Callable
from contextlib import ExitStack

from tests.lab import Results, print_logs, quartet_binary, run_suite, scratch

from . import access, chart, compose, lifecycle, pruning, released, safeguards
from .control_plane import ControlPlane


def run(test: Callable[..., None]) -> None:
    """Passes a new control plane and directory to a test whose parameters have these types."""
    with ExitStack() as stack:
        directory = scratch(stack)
        kinds = [parameter.annotation for parameter in inspect.signature(test).parameters.values()]
        try:
            test(*(ControlPlane(directory / "control-plane", stack) if kind is ControlPlane else directory for kind in kinds))
        except Exception:
            print_logs([*directory.glob("*.log"), *directory.glob("*/*.log")])
            raise


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("only", nargs="?", default="", help="run only tests whose names contain this")
    parser.add_argument("--update", action="store_true", help="regenerate packaging/kubernetes and the chart's alerts")
    options = parser.parse_args()
    if options.update:
        chart.ALERTS_COPY.write_text(chart.ALERTS.read_text())
        chart.MANIFEST.write_text(chart.manifest())
        sys.exit()
    quartet_binary()
    for module in (chart, compose, pruning, safeguards, access, released, lifecycle):
        results.run_tests(vars(module), run, options.only)


if __name__ == "__main__":
    run_suite(main)
