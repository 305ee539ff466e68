"""Runs real processes with large or uneven data and several workers (docs/operations/sizing.md).

Needs QUARTET_BIN. Every other module here but `rig` lists its functions in CASES.

The largest case needs about 15 GB of memory and 35 GB in TMPDIR. SCALE_PERCENT=10 reduces it to a
tenth.
"""

import argparse
import importlib
from collections.abc import Callable
from pathlib import Path

from tests.lab import Results, run_suite

HERE = Path(__file__).resolve().parent


def all_cases() -> dict[str, Callable[[], None]]:
    modules = {path.stem: importlib.import_module(f".{path.stem}", __package__) for path in sorted(HERE.glob("*.py")) if path.stem not in ("rig", "run")}
    return {f"{name}.{case.__name__}": case for name, module in modules.items() for case in module.CASES}


def main(results: Results) -> None:
    cases = all_cases()
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"cases: {', '.join(cases)}")
    parser.add_argument("only", nargs="*", default=[""], help="run the cases whose names contain one of these (default: all)")
    wanted = parser.parse_args().only
    if unknown := [part for part in wanted if not any(part in name for name in cases)]:
        parser.error(f"no case matches {', '.join(unknown)}")
    for name, case in cases.items():
        if any(part in name for part in wanted):
            with results.case(name):
                case()


if __name__ == "__main__":
    run_suite(main)
