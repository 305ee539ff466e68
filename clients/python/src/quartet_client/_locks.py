"""What `lock()` returns: a context manager, a decorator, and the methods of redis-py's lock."""

import asyncio
import threading
from collections.abc import Callable
from contextlib import AsyncContextDecorator, ContextDecorator
from copy import copy
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Generic, Self

from redis.exceptions import LockError

from ._core.call import call
from ._core.claim import Claim
from ._core.command import Command
from ._core.context import Context
from ._core.errors import LockTimeoutError
from ._core.lock import Event, Lock
from ._core.replies import text
from ._core.terms import Terms
from ._driver import run

_DEFAULT_TTL_S = 10.0


@dataclass(frozen=True)
class LockOptions:
    key: bytes
    ttl: float
    wait: float | None
    owner: str | None
    is_thread_local: bool
    raises_if_lost: bool

    @classmethod
    def parse(
        cls,
        encode: Callable[[str | bytes], bytes],
        /,
        key: str | bytes | None = None,
        timeout: float | None = None,
        sleep: float = 0.1,
        blocking: bool = True,
        blocking_timeout: float | None = None,
        lock_class: None = None,
        thread_local: bool = True,
        raise_on_release_error: bool = True,
        *,
        ttl: float | None = None,
        wait: float | None = None,
        owner: str | None = None,
        name: str | bytes | None = None,
    ) -> Self:
        """Takes Quartet's arguments and those of redis-py. Waiters do not poll, so `sleep` is ignored."""
        if (
            (key is None) == (name is None)
            or None not in (ttl, timeout)
            or None not in (wait, blocking_timeout)
        ):
            raise TypeError("give one of key and name, of ttl and timeout, and of wait and blocking_timeout")
        if lock_class is not None:
            raise TypeError("lock_class is not supported; use db.client.lock for another kind of lock")
        if ttl is None:
            ttl = max(timeout, 1) if timeout else _DEFAULT_TTL_S
        wait = (blocking_timeout if wait is None else wait) if blocking else 0
        return cls(encode(key or name or b""), ttl, wait, owner, thread_local, raise_on_release_error)


class _Handle(Generic[Event]):
    """The part that both kinds share."""

    def __init__(
        self, context: Callable[[], Context], options: LockOptions, event: Callable[[], Event]
    ) -> None:
        self.name = options.key
        self._context, self._options = context, options
        self._event: Callable[[], Event] = event
        self._local: Any = threading.local() if options.is_thread_local else SimpleNamespace()
        self._entered: Lock[Event] | None = None

    @property
    def lock(self) -> Lock[Event] | None:
        """The lock after `acquire()`, with its fencing token. `None` after `release()`."""
        return getattr(self._local, "lock", None)

    async def _take(self, wait: float | None, owner: str | None) -> Lock[Event]:
        claim = Claim(self._context(), self.name, self._options.ttl, owner or self._options.owner)
        lock = Lock(claim, await claim.acquire(wait), self._event())
        self._local.lock = lock
        return lock

    async def _acquire(
        self, blocking: bool | None, blocking_timeout: float | None, owner: str | None
    ) -> bool:
        wait = self._options.wait if blocking_timeout is None else blocking_timeout
        if blocking is not None and blocking_timeout is None and wait == 0:
            wait = None
        try:
            await self._take(0 if blocking is False else wait, owner)
        except LockTimeoutError:
            return False
        return True

    async def _enter(self) -> Lock[Event]:
        self._entered = await self._take(self._options.wait, None)
        return self._entered

    async def _exit(self, has_failed: bool) -> None:
        # A block may end in another thread than it began in.
        if lock := self.lock or self._entered:
            self._local.lock = None
            if not lock._is_released:
                await lock._release()
            if self._options.raises_if_lost and not has_failed:
                lock._raise_if_lost()

    def _own(self) -> Lock[Event]:
        if (lock := self.lock) is None:
            raise LockError("the lock is not held; call acquire() first", lock_name=text(self.name))
        return lock

    async def _release(self) -> None:
        lock, self._local.lock = self._own(), None
        await lock._release()
        lock._raise_if_lost()

    async def _reacquire(self) -> bool:
        lock = self._own()
        if not (lock.held and await lock._claim.renew()):
            lock._lose()
        lock._raise_if_lost()
        return True

    async def _locked(self) -> bool:
        context = self._context()
        context = Context(context.transport, context.session, Terms(), context.retry_for)
        return bool((await call(context, Command("EXISTS", self.name))).reply)

    def _owned(self) -> bool:
        return self.lock is not None and self.lock.held

    def _recreate_cm(self) -> Self:
        """Each call of a decorated function has its own state."""
        handle = copy(self)
        handle._local = SimpleNamespace()
        return handle


class LockHandle(_Handle[threading.Event], ContextDecorator):
    def __enter__(self) -> Lock[threading.Event]:
        return run(self._enter())

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        run(self._exit(kind is not None))

    def acquire(
        self,
        sleep: float | None = None,
        blocking: bool | None = None,
        blocking_timeout: float | None = None,
        token: str | None = None,
    ) -> bool:
        """Returns whether the lock was taken. `token` names the holder, like `owner`."""
        return run(self._acquire(blocking, blocking_timeout, token))

    def release(self) -> None:
        """Raises `LockLostError` if the lock was lost."""
        run(self._release())

    def reacquire(self) -> bool:
        """Renews the lock now."""
        return run(self._reacquire())

    def extend(self, additional_time: float, replace_ttl: bool = False) -> bool:
        """The same as `reacquire`, because the lock lasts until it is released."""
        return self.reacquire()

    def locked(self) -> bool:
        """Whether any client holds the lock."""
        return run(self._locked())

    def owned(self) -> bool:
        return self._owned()


class AsyncLockHandle(_Handle[asyncio.Event], AsyncContextDecorator):
    async def __aenter__(self) -> Lock[asyncio.Event]:
        return await self._enter()

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        await self._exit(kind is not None)

    async def acquire(
        self, blocking: bool | None = None, blocking_timeout: float | None = None, token: str | None = None
    ) -> bool:
        """Returns whether the lock was taken. `token` names the holder, like `owner`."""
        return await self._acquire(blocking, blocking_timeout, token)

    async def release(self) -> None:
        """Raises `LockLostError` if the lock was lost."""
        await self._release()

    async def reacquire(self) -> bool:
        """Renews the lock now."""
        return await self._reacquire()

    async def extend(self, additional_time: float, replace_ttl: bool = False) -> bool:
        """The same as `reacquire`, because the lock lasts until it is released."""
        return await self.reacquire()

    async def locked(self) -> bool:
        """Whether any client holds the lock."""
        return await self._locked()

    async def owned(self) -> bool:
        return self._owned()
