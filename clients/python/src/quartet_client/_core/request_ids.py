"""Request IDs, which make a write safe to resend.

A shard keeps the replies to a client name's latest 64 numbers. So a name issues no number that
would displace one still in use, and the process adds a name when all others are at that limit.
"""

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager

from .mutex import MUTEX

_RETAINED_REPLIES = 64


class _Lane:
    def __init__(self) -> None:
        self.name = secrets.token_hex(16)
        self.next = 1
        self.open: list[int] = []

    def has_room(self) -> bool:
        return not self.open or self.next - self.open[0] < _RETAINED_REPLIES


_lanes: list[_Lane] = []

# Under the parent's names, a child's writes would be discarded as duplicates.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_lanes.clear)


@contextmanager
def request_id() -> Iterator[str]:
    """Reserves an ID for all attempts of one write."""
    with MUTEX:
        lane = next(filter(_Lane.has_room, _lanes), None)
        if lane is None:
            _lanes.append(lane := _Lane())
        number = lane.next
        lane.next += 1
        lane.open.append(number)
    try:
        yield f"{lane.name}:{number}"
    finally:
        with MUTEX:
            lane.open.remove(number)
