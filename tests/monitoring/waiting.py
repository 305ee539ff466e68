"""Polling for a condition, and repeating an action in the background."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

# Only ends a hang.
LIMIT_S = 240


def wait_until(what: str, is_true: Callable[[], object]) -> None:
    """An OSError counts as false, because a process that is starting does not listen yet."""
    deadline = time.monotonic() + LIMIT_S
    while time.monotonic() < deadline:
        with suppress(OSError):
            if is_true():
                return
        time.sleep(0.1)
    raise AssertionError(f"timed out waiting for {what}")


@contextmanager
def repeating(actions: list[Callable[[], object]], pause_s: float) -> Iterator[None]:
    """Repeats each action in its own thread. Faults cause OSErrors, so those are ignored."""
    stopping = threading.Event()

    def repeat(action: Callable[[], object]) -> None:
        while not stopping.wait(pause_s):
            with suppress(OSError):
                action()

    threads = [threading.Thread(target=repeat, args=[action], daemon=True) for action in actions]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stopping.set()
        for thread in threads:
            thread.join()
