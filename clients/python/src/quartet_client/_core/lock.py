"""A held lock. Renewal and expiry run separately, so a stalled renewal cannot delay `lost`."""

import asyncio
import threading
from contextlib import suppress
from typing import Generic, TypeVar

from redis import RedisError

from .claim import Claim
from .context import MAX_DELAY_S
from .errors import LockLostError

Event = TypeVar("Event", threading.Event, asyncio.Event)

# Timers stand still while the machine is suspended, so the expiry is checked this often.
_CHECK_INTERVAL_S = 0.25


class Lock(Generic[Event]):
    """A lock that is renewed in the background until it is released or lost."""

    def __init__(self, claim: Claim, token: int, lost: Event) -> None:
        self.token = token
        """The fencing token, which is greater than those of all earlier holders."""
        self.lost: Event = lost
        """Set when the key was changed, or could not be renewed and is about to expire."""
        self._claim = claim
        self._is_released = False
        driver = claim.context.transport.driver
        self._ended = driver.flag()
        driver.spawn(self._renew())
        driver.spawn(self._expire())

    @property
    def held(self) -> bool:
        """Whether the lock is still valid. This reads the clock, so it is correct after a pause."""
        return not (self._is_released or self.lost.is_set()) and self._claim.remaining > 0

    async def _release(self) -> None:
        if not self.held:
            self._lose()
        self._is_released = True
        self._ended.set()
        await self._claim.context.transport.driver.shield(self._delete())

    async def _delete(self) -> None:
        # A key that cannot be deleted expires.
        with suppress(RedisError):
            if not await self._claim.release() and self._claim.remaining > 0:
                self.lost.set()

    def _raise_if_lost(self) -> None:
        if self.lost.is_set():
            raise LockLostError(f"the lock {self._claim.key!r} was lost; another holder may have run")

    def _lose(self) -> None:
        if not self._is_released:
            self.lost.set()
            self._ended.set()

    async def _renew(self) -> None:
        delay = interval = self._claim.ttl / 4
        while not await self._ended.wait(delay):
            try:
                if not (self.held and await self._claim.renew()):
                    self._lose()
                delay = interval
            except RedisError:
                delay = MAX_DELAY_S

    async def _expire(self) -> None:
        while not await self._ended.wait(min(self._claim.remaining, _CHECK_INTERVAL_S)):
            if not self.held:
                self._lose()
