"""Reports results as lines `ok NAME` and `not ok NAME: WHY`, with the totals that CI reads."""

import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn


class Inconclusive(Exception):
    """The machine was too slow to set up what a case needs."""


def expect(is_true: object, message: object) -> None:
    if not is_true:
        raise AssertionError(str(message))


@dataclass
class Results:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def check(self, is_ok: object, failure: str) -> None:
        """Counts one of many small checks, and prints it only if it has failed."""
        self.passed += bool(is_ok)
        if not is_ok:
            self.failed += 1
            print(f"not ok {failure}", flush=True)

    def record(self, name: str, is_ok: object, why: str = "") -> None:
        self.check(is_ok, f"{name}: {why}" if why else name)
        if is_ok:
            print(f"ok {name}", flush=True)

    @contextmanager
    def case(self, name: str) -> Iterator[None]:
        """Records whether the block raises an exception, and continues after it."""
        began = time.monotonic()
        try:
            yield
        except Inconclusive as reason:
            self.skipped += 1
            print(f"skipped {name}: {reason}", flush=True)
        except Exception:
            self.record(name, False, traceback.format_exc())
        else:
            self.record(f"{name} ({time.monotonic() - began:.2f} s)", True)

    def run_tests(self, names: Mapping[str, Any], call: Callable[[Any], object], wanted: str = "", prefix: str = "") -> None:
        """Passes each function `test_…` of a module to `call`, if its name contains `wanted`."""
        for name, test in list(names.items()):
            title = prefix + name.removeprefix("test_").replace("_", " ")
            if name.startswith("test_") and (wanted in title or wanted in name):
                with self.case(title):
                    call(test)

    def relay(self, program: str, lines: Iterable[str], exit_code: Callable[[], int]) -> None:
        """Prints and counts the results of a program, which must report some and exit with 0."""
        before = self.passed + self.failed
        for line in lines:
            print(line.rstrip("\n"), flush=True)
            self.passed += line.startswith("ok ")
            self.failed += line.startswith("not ok ")
        code, count = exit_code(), self.passed + self.failed - before
        if code or not count:
            self.record(program, False, f"it exited with {code} after {count} results")


def print_logs(logs: Iterable[Path], lines: int = 30) -> None:
    for log in sorted(logs):
        print(f"The end of {log.name}:", *log.read_text().splitlines()[-lines:], sep="\n")


def unwind_on_sigterm() -> None:
    """Lets `with` blocks stop their servers."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))


def run_suite(main: Callable[[Results], None]) -> NoReturn:
    """Prints the totals and exits. A suite without any result fails."""
    unwind_on_sigterm()
    main(results := Results())
    print(f"{results.passed} passed, {results.failed} failed, {results.skipped} skipped")
    sys.exit(int(results.failed > 0 or results == Results()))
