"""A monotonic clock that also counts the time in which the machine is suspended.

`time.monotonic` does not on Linux and macOS, but locks and request IDs expire meanwhile.
"""

import sys
import time


def since_boot() -> float:
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    else:
        return time.monotonic()
