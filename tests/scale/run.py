"""Runs real processes with large or uneven data and several workers (docs/operations/sizing.md).

Needs QUARTET_BIN. Every other module here but `rig` lists its functions in CASES.
"""

import argparse
import importlib
import os
import shutil
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "differential"))


def all_cases() -> dict[str, Callable[[], None]]:
    modules = [importlib.import_module(path.stem) for path in sorted(HERE.glob("*.py")) if path.stem not in ("rig", "run")]
    return {f"{module.__name__}.{case.__name__}": case for module in modules for case in module.CASES}


def main() -> int:
    cases = all_cases()
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"cases: {', '.join(cases)}")
    parser.add_argument("only", nargs="*", default=[""], help="run the cases whose names contain one of these (default: all)")
    wanted = parser.parse_args().only
    if not shutil.which(os.environ.get("QUARTET_BIN", "")):
        parser.error("QUARTET_BIN must name the quartet binary")
    if unknown := [part for part in wanted if not any(part in name for name in cases)]:
        parser.error(f"no case matches {', '.join(unknown)}")
    chosen, failed = [name for name in cases if any(part in name for part in wanted)], 0
    for name in chosen:
        try:
            cases[name]()
            print(f"ok {name}", flush=True)
        except Exception:
            failed += 1
            print(f"not ok {name}\n{traceback.format_exc()}", flush=True)
    print(f"{len(chosen) - failed} passed, {failed} failed, 0 skipped")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
