"""What a request runs with, and its retry policy."""

import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeVar

from redis import RedisError

from .errors import SessionError, is_temporary
from .session import Session
from .terms import Terms
from .transport import Transport

T = TypeVar("T")

_FIRST_DELAY_S = 0.005
MAX_DELAY_S = 0.2


@dataclass(frozen=True)
class Context:
    transport: Transport
    session: Session
    terms: Terms
    retry_for: float
    timeout: float | None = None
    """Watches and locks set this time limit for replies, and so get private connections."""
    is_watch: bool = False
    """Whether change streams take precedence over stored keys of the same name."""

    async def retry(
        self,
        key: Any,
        attempt: Callable[[str, str], Awaitable[T]],
        is_safe: Callable[[], bool] = lambda: True,
    ) -> T:
        """Calls `attempt(node, token)` until it succeeds, fails permanently or runs out of time."""
        until, delay = time.monotonic() + self.retry_for, _FIRST_DELAY_S
        while True:
            node, token = await self.transport.choose(key), self.session.token or "new"
            try:
                return await attempt(node, token)
            except SessionError:
                if not self.session.recover(token):
                    raise
            except RedisError as error:
                if not is_temporary(error):
                    raise
                self.transport.avoid(node)
                if not is_safe() or time.monotonic() + delay >= until:
                    raise
                await self.transport.sleep(delay)
                delay = min(2 * delay, MAX_DELAY_S)
