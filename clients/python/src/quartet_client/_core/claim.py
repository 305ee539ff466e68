"""The commands of a lock: a key with a unique value and an expiry.

The holder counts the time to live from when it sent a write, including any suspend, and subtracts
a margin for the differences between the nodes' clocks. Waiters queue at the key's leader, with BSETNX.
"""

import math
import secrets
import time
from asyncio import CancelledError
from contextlib import suppress
from dataclasses import replace

from redis import RedisError

from .call import call
from .clock import since_boot
from .command import Command
from .context import MAX_DELAY_S, Context
from .errors import LockTimeoutError, UnknownOutcomeError, is_temporary
from .session import Session
from .terms import Terms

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
        self._valid_until = -math.inf
        self._prefix, self._value = f"{owner}:" if owner else "", ""
        self._may_queue = True
        self._queued_at = 0.0

    @property
    def remaining(self) -> float:
        """For how many more seconds the lock cannot have expired."""
        return max(0.0, self._valid_until - since_boot())

    async def acquire(self, wait: float | None) -> int:
        """Returns the fencing token, which is the version of the write that took the lock."""
        try:
            return await self._acquire(time.monotonic() + (math.inf if wait is None else wait))
        except (CancelledError, KeyboardInterrupt):
            await self.context.transport.driver.shield(self._abandon())
            raise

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

    async def _acquire(self, until: float) -> int:
        may_hold, self._queued_at = False, 0.0
        while True:
            left = until - time.monotonic()
            try:
                # A renewal shows whether an attempt has taken the lock, and for how long it is valid.
                token = await (self._set(self.context, "IFEQ", self._value) if may_hold else self._take(left))
            except RedisError as error:
                if not is_temporary(error) or left <= 0:
                    raise
                may_hold = may_hold or isinstance(error, UnknownOutcomeError)
            else:
                if token is not None and self.remaining > self.ttl / 2:
                    return token
                if token is None and not may_hold and left <= 0:
                    raise LockTimeoutError(
                        f"cannot take the lock {self.key!r}: it did not become free in time"
                    )
                if may_hold := token is not None:
                    continue
            await self.context.transport.sleep(min(MAX_DELAY_S, max(0, until - time.monotonic())))

    async def _take(self, wait: float) -> int | None:
        # An attempt that is applied late must never be renewed, so each has its own value.
        self._value = self._prefix + secrets.token_hex(16)
        if self._may_queue and wait > 0:
            timeout_s = 0 if wait > _MAX_TTL_S else f"{wait + 0.001:.3f}"
            # With this, the waiter keeps its position if its node fails.
            self._queued_at = self._queued_at or time.monotonic()
            waited = ("WAITED", round((time.monotonic() - self._queued_at) * 1000))
            command = Command("BSETNX", self.key, self._value, round(self.ttl * 1000), timeout_s, *waited)
            try:
                return await self._write(
                    replace(self.context, retry_for=0, timeout=wait + _TIMEOUT_S), command
                )
            except RedisError as error:
                if is_temporary(error):
                    raise
                # The cluster or the user lacks the command. Any other cause fails SET too.
                self._may_queue = False
        return await self._set(self.context, "NX")

    async def _set(self, context: Context, *condition: str) -> int | None:
        return await self._write(
            context, Command("SET", self.key, self._value, *condition, "PX", round(self.ttl * 1000))
        )

    async def _write(self, context: Context, command: Command) -> int | None:
        sent = since_boot()
        reply, achieved = await call(context, command)
        if not reply:
            return None
        self._queued_at = 0.0
        margin = min(_MAX_CLOCK_OFFSET_S, self.ttl / 4) + self.ttl / 100
        self._valid_until = sent + self.ttl - margin
        return achieved.version
