"""What a test may say: that two things are equal, in value and in type, and that a call is refused with certain words."""

import time
from collections.abc import Callable

from tests.lab import eventually, expect as holds


def same(found, wanted):
    if type(found) is not type(wanted) or found != wanted:
        raise AssertionError(f"found {found!r} ({type(found).__name__}), wanted {wanted!r} ({type(wanted).__name__})")


def wait_until(condition: Callable[[], bool]) -> None:
    holds(eventually(condition, 30), "timed out")


def is_left(seconds: float, whole: float, begun: float) -> bool:
    """Whether `seconds` can remain of a TTL of `whole` seconds that was set after the monotonic time `begun`."""
    return whole - (time.monotonic() - begun) - 1 <= seconds <= whole


def refused(words, call, *arguments, **options):
    """The call must raise an error whose text contains `words`."""
    try:
        answer = call(*arguments, **options)
    except Exception as error:
        if words not in str(error):
            raise AssertionError(f"refused with {error!r}, wanted {words!r}") from error
        return
    raise AssertionError(f"answered {answer!r}, wanted a refusal with {words!r}")


def refusal(reply, words):
    """A reply of `wire` must be an error that begins with `words`."""
    if type(reply).__name__ != "Error" or not reply.startswith(words):
        raise AssertionError(f"found {reply!r}, wanted an error that begins with {words!r}")


is_error = refusal
