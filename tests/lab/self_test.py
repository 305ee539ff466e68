"""Shows that a failure reaches the exit code of a suite. It does not rely on `Results` itself."""

import sys

from . import attempt

# The body of a suite, and its exit code.
CASES = {
    "results.check(True, '')": 0,
    "pass": 1,
    "results.check(True, ''); results.record('', False)": 1,
    "with results.case(''): wait_for('', lambda: open(''), limit_s=0)": 1,
    "with results.case(''), repeating([lambda: open('')], 1): pass": 1,
    "with results.case(''), repeating([lambda: open('')], 1, ignoring=(OSError,)): pass": 0,
    "results.relay('', ['ok a', 'not ok b'], lambda: 0)": 1,
    "results.relay('', ['ok a'], lambda: 1)": 1,
    "results.check(True, ''); results.relay('', [], lambda: 0)": 1,
}

for body, code in CASES.items():
    done = attempt(sys.executable, "-c", f"from tests.lab import *\n@run_suite\ndef main(results):\n    {body}")
    assert (done.returncode, done.stderr) == (code, ""), done
print(f"{len(CASES)} passed, 0 failed, 0 skipped")
