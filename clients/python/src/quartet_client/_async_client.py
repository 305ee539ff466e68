"""The asyncio client."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, Literal, Self, cast

from redis.asyncio import Redis, RedisCluster
from redis.commands.core import AsyncCoreCommands, AsyncScript
from redis.typing import KeyT, ScriptTextT

from ._async_transport import AsyncTransport
from ._core.claim import Claim
from ._core.command import Command
from ._core.dispatch import execute
from ._core.events import Change, Status
from ._core.lock import Lock
from ._core.watch import Follower
from ._pipeline import AsyncPipeline
from ._view import View


class AsyncQuartet(View, AsyncCoreCommands):  # type: ignore[misc]  # The bases in redis-py conflict.
    """The commands of redis-py, at a consistency level and in a session.

    The default level is `linearizable`. Temporary failures are retried for `retry_for` seconds.
    """

    _is_async_client: Literal[True] = True

    def __init__(self, client: Redis | RedisCluster, *, retry_for: float = 5.0) -> None:
        if not isinstance(client, Redis | RedisCluster):
            raise TypeError("expected a client of redis.asyncio; use Quartet for a blocking client")
        super().__init__(AsyncTransport(client), client.get_encoder(), retry_for)
        self._event_dispatcher = client._event_dispatcher
        self.client = client
        """The wrapped client, for subscriptions. Its commands are outside the session."""

    async def execute_command(self, *args: Any, **options: Any) -> Any:
        command = Command(*args, **options)
        if command.is_plain:
            return await self.client.execute_command(*args, **options)
        reply = await execute(self._context(), command)
        return command.decode(reply, self._transport.callbacks())

    def pipeline(self, transaction: bool = True, shard_hint: str | None = None) -> AsyncPipeline:
        """As in redis-py, with keys in any slots. A transaction needs a strong level."""
        return AsyncPipeline(self._context, self._encoder, transaction)

    async def transaction(self, func: Callable[[AsyncPipeline], Any], *watches: KeyT, **options: Any) -> Any:
        """As in redis-py: repeats `func` until no watched key changes before EXEC."""
        return await Redis.transaction(cast(Redis, self), cast(Any, func), *watches, **options)

    def register_script(self, script: ScriptTextT) -> AsyncScript:  # type: ignore[override]
        """As in redis-py. The script runs at this view's level."""
        return AsyncScript(cast(Redis, self), script)

    async def watch(  # type: ignore[override]  # redis-py supports the WATCH command only on pipelines.
        self, prefix: str | bytes, *, exact: bool = False, initial: bool = False, after: str | None = None
    ) -> AsyncIterator[Change | Status]:
        """Yields every committed change under a prefix, or of one key with `exact`.

        The watch starts at its first event, or `after` an event's ID. With `initial`, it lists the
        keys whenever it has no usable position. Otherwise an old position raises `TooOldError`.
        """
        follower = Follower(self._context(), self._encode(prefix), exact=exact, initial=initial, after=after)
        while True:
            for event in await follower.poll():
                yield event

    @asynccontextmanager
    async def lock(
        self, key: str | bytes, *, ttl: float = 10.0, wait: float | None = None, owner: str | None = None
    ) -> AsyncIterator[Lock[asyncio.Event]]:
        """Holds a lock during a block. `owner` names the holder in the key's value.

        Raises `LockTimeoutError` after `wait` seconds, and `LockLostError` at the end of a block
        during which the lock was lost.
        """
        claim = Claim(self._context(), self._encode(key), ttl, owner)
        lock = Lock(claim, await claim.acquire(wait), asyncio.Event())
        try:
            yield lock
        finally:
            await lock._release()
        lock._raise_if_lost()

    async def aclose(self) -> None:
        """Closes this client, its views and the wrapped client."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
