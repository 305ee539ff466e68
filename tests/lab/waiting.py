"""Polling for a condition. The pauses start short, and double up to `pause_s`."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
Errors = tuple[type[Exception], ...]

# Only a hang reaches this limit.
LIMIT_S = 240


def eventually(condition: Callable[[], T], limit_s: float, pause_s: float = 0.05) -> T:
    """Returns the first true result, or the last false one."""
    deadline, next_pause_s = time.monotonic() + limit_s, 0.0005
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(next_pause_s)
        next_pause_s = min(2 * next_pause_s, pause_s)
    return result


def wait_for(
    what: str, condition: Callable[[], T], limit_s: float = LIMIT_S, pause_s: float = 0.1, ignoring: Errors = (OSError,)
) -> T:
    """Returns the first true result. An OSError counts as false, as a server may not listen yet."""
    last_error = None

    def poll() -> T | None:
        nonlocal last_error
        try:
            return condition()
        except ignoring as error:
            last_error = error
            return None

    if result := eventually(poll, limit_s, pause_s):
        return result
    raise AssertionError(f"timed out waiting for {what}") from last_error
