"""What a request runs with, and its retry policy."""

import math
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from redis import RedisError

from .errors import ReplyTimeoutError, is_temporary
from .session import Session
from .terms import Terms
from .transport import Transport

T = TypeVar("T")

_FIRST_DELAY_S = 0.005
MAX_DELAY_S = 0.2
DEFAULT_RETRY_S = 5.0


@dataclass(frozen=True)
class Context:
    transport: Transport
    session: Session
    terms: Terms
    retry_for: float
    timeout: float | None = None
    """Watches and locks set this time limit for replies. The connection limit does not apply to them."""
    is_watch: bool = False
    """Whether change streams take precedence over stored keys of the same name."""

    async def retry(
        self,
        key: Any,
        attempt: Callable[[str, str], Awaitable[T]],
        is_safe: Callable[[], bool] = lambda: True,
        *,
        blocks: bool = False,
    ) -> T:
        """Calls `attempt(node, token)` until it succeeds, fails permanently or runs out of time.

        For a command that `blocks`, the time counts from the first failure. So does the default
        time if the first attempt has outlasted it, as the transfer of a large value can.
        """
        until, delay = math.inf if blocks else time.monotonic() + self.retry_for, _FIRST_DELAY_S
        may_restart = self.retry_for == DEFAULT_RETRY_S and self.terms.deadline is None
        while True:
            node, token = None, self.session.token or "new"
            try:
                node = await self.transport.choose(key)
                return await attempt(node, token)
            except RedisError as error:
                if self.session.recover(token, error):
                    continue
                if not is_temporary(error):
                    raise
                await self.transport.avoid(node)
                if may_restart and time.monotonic() >= until and not isinstance(error, ReplyTimeoutError):
                    until = math.inf
                may_restart = False
                until = min(until, time.monotonic() + self.retry_for)
                if not is_safe() or time.monotonic() + delay >= until:
                    raise
                await self.transport.sleep(delay)
                delay = min(2 * delay, MAX_DELAY_S)
