"""The commands of a lock: a key with a unique value and an expiry.

The holder counts the time to live from when it sent a write, on its monotonic clock, and subtracts
a margin for the differences between the nodes' clocks.
"""

import math
import secrets
import time
from asyncio import CancelledError
from contextlib import suppress
from dataclasses import replace

from redis import RedisError

from .call import call
from .command import Command
from .context import MAX_DELAY_S, Context
from .errors import LockTimeoutError, is_temporary
from .events import Change
from .session import Session
from .terms import Terms
from .watch import BLOCK_S, Follower

_MAX_KEY_BYTES = 1024
_MAX_TTL_S = 365 * 86_400
_MAX_CLOCK_OFFSET_S = 0.5
_TIMEOUT_S = 3.0


class Claim:
    def __init__(self, context: Context, key: bytes, ttl: float, owner: str | None) -> None:
        if not 1 <= len(key) <= _MAX_KEY_BYTES:
            raise ValueError(f"the key of a lock must have 1 to {_MAX_KEY_BYTES} bytes")
        if not 1 <= ttl <= _MAX_TTL_S:
            raise ValueError("the time to live of a lock must be from one second to one year")
        self.context = replace(context, terms=Terms(), timeout=_TIMEOUT_S)
        self.key, self.ttl = key, ttl
        self.valid_until = -math.inf
        self._value = (f"{owner}:" if owner else "") + secrets.token_hex(16)

    async def acquire(self, wait: float | None) -> int:
        """Returns the fencing token, which is the version of the write that took the lock."""
        until = time.monotonic() + (math.inf if wait is None else wait)
        follower = Follower(self.context, self.key, exact=True, initial=True)
        while True:
            try:
                token = await self._set(self.context, "NX")
                is_fresh = self.valid_until - time.monotonic() > self.ttl / 2
                if token is not None and (is_fresh or await self.renew()):
                    return token
            except RedisError as error:
                # A client that took the lock without knowing waits for the expiry like all others.
                if not is_temporary(error) or time.monotonic() >= until:
                    raise
                await self.context.transport.sleep(MAX_DELAY_S)
            except (CancelledError, KeyboardInterrupt):
                await self._abandon()
                raise
            else:
                await self._wait_until_free(follower, until)

    async def renew(self) -> bool:
        # With its own session, a renewal does not wait for the holder's unresolved writes.
        context = replace(self.context, session=Session(), retry_for=0, timeout=min(_TIMEOUT_S, self.ttl / 4))
        return await self._set(context, "IFEQ", self._value) is not None

    async def release(self) -> bool:
        """Returns whether the key still had this claim's value."""
        return bool((await call(self.context, Command("DELIFEQ", self.key, self._value))).reply)

    async def _abandon(self) -> None:
        """Tries once to undo an interrupted write, which may have taken the lock."""
        self.context = replace(self.context, session=Session(), retry_for=0)
        with suppress(RedisError):
            await self.release()

    async def _set(self, context: Context, *condition: str) -> int | None:
        sent = time.monotonic()
        command = Command("SET", self.key, self._value, *condition, "PX", round(self.ttl * 1000))
        reply, achieved = await call(context, command)
        if reply is None:
            return None
        margin = min(_MAX_CLOCK_OFFSET_S, self.ttl / 4) + self.ttl / 100
        self.valid_until = sent + self.ttl - margin
        return achieved.version

    async def _wait_until_free(self, follower: Follower, until: float) -> None:
        while (left := until - time.monotonic()) > 0:
            for event in await follower.poll(min(left, BLOCK_S)):
                if event.type == "none" if isinstance(event, Change) else event.kind == "ready":
                    return
        raise LockTimeoutError(f"cannot take the lock {self.key!r}: it did not become free in time")
