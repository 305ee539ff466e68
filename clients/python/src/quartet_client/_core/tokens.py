"""Compares session tokens, so that a session stays small. Only nodes can verify or merge them."""

import re
from base64 import urlsafe_b64decode

_JOINED = re.compile(r"[\w-]{1,256}(\.[\w-]{1,256}){0,255}", re.ASCII)
_FORMAT = b"\x01"
_TIME = slice(9, 17)
_DOTS = slice(18, -16)
_DOT_BYTES = 13
_ORIGIN_BYTES = 7


def is_well_formed(joined: str) -> bool:
    return _JOINED.fullmatch(joined) is not None


def covers(token: str, other: str) -> bool:
    """Whether `token` certainly has all dependencies of `other`. Both must come from a node."""
    ours, theirs = _counters(token), _counters(other)
    if ours is None or theirs is None:
        return token == other
    return all(ours.get(name, b"") >= counter for name, counter in theirs.items())


def tentative_writes(joined: str) -> set[bytes]:
    """The tentative writes that any of these tokens depends on."""
    counters = (pair for token in joined.split(".") for pair in (_counters(token) or {}).items())
    return {origin + number for origin, number in counters if origin != b"time"}


def _counters(token: str) -> dict[bytes, bytes] | None:
    """The time, and each origin's latest write, as big-endian numbers. `None` for a newer format."""
    data = urlsafe_b64decode(token + "==")
    if not data.startswith(_FORMAT):
        return None
    packed = data[_DOTS]
    dots = (packed[at : at + _DOT_BYTES] for at in range(0, len(packed), _DOT_BYTES))
    return {b"time": data[_TIME]} | {dot[:_ORIGIN_BYTES]: dot[_ORIGIN_BYTES:] for dot in dots}
