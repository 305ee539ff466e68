"""The asyncio client."""

import asyncio
from collections.abc import AsyncIterator, Callable
from json import JSONDecoder, JSONEncoder
from typing import Any, Literal, Self, cast

from redis.asyncio import Redis, RedisCluster
from redis.commands.core import AsyncCoreCommands, AsyncScript
from redis.typing import KeyT, ScriptTextT

from ._async_driver import AsyncDriver
from ._core.command import Command
from ._core.context import DEFAULT_RETRY_S
from ._core.dispatch import execute
from ._core.events import Change, Status
from ._core.session import ResetCause
from ._core.transport import Transport
from ._core.watch import Follower
from ._documents import AsyncDocuments
from ._locks import AsyncLockHandle, LockOptions
from ._pipeline import AsyncPipeline
from ._view import View


class AsyncQuartet(View, AsyncCoreCommands):  # type: ignore[misc]  # The bases in redis-py conflict.
    """The commands of redis-py, at a consistency level and in a session.

    The default level is `linearizable`. Temporary failures are retried for `retry_for` seconds.
    A node that does not answer a check within `node_timeout` seconds counts as failed.
    `on_session_reset` replaces the warning that is logged when the client's own session is reset.
    """

    _is_async_client: Literal[True] = True

    def __init__(
        self,
        client: Redis | RedisCluster,
        *,
        retry_for: float = DEFAULT_RETRY_S,
        node_timeout: float = 2.0,
        on_session_reset: Callable[[ResetCause], object] | None = None,
    ) -> None:
        if not isinstance(client, Redis | RedisCluster):
            raise TypeError("expected a client of redis.asyncio; use Quartet for a blocking client")
        transport = Transport(client, AsyncDriver(client), node_timeout)
        super().__init__(transport, client.get_encoder(), retry_for, on_session_reset)
        self._event_dispatcher = client._event_dispatcher
        self.client = client
        """The wrapped client, for subscriptions. Its commands are outside the session."""

    async def execute_command(self, *args: Any, **options: Any) -> Any:
        command = Command(*args, **options)
        if command.is_plain:
            return await self.client.execute_command(*args, **options)
        reply = await execute(self._context(), command)
        return command.decode(reply, self._transport.driver.callbacks())

    def pipeline(self, transaction: bool = True, shard_hint: str | None = None) -> AsyncPipeline:
        """As in redis-py, with keys in any slots. A transaction needs a strong level."""
        return AsyncPipeline(self._context, self.client, transaction)

    def json(self, encoder: JSONEncoder | None = None, decoder: JSONDecoder | None = None) -> AsyncDocuments:
        """As in redis-py. The commands on JSON documents run at this view's level."""
        return AsyncDocuments(self, encoder or JSONEncoder(), decoder or JSONDecoder())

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

    def lock(
        self,
        key: str | bytes | None = None,
        *arguments: Any,
        ttl: float | None = None,
        wait: float | None = None,
        owner: str | None = None,
        **options: Any,
    ) -> AsyncLockHandle:
        """A lock to hold during a block. `owner` names the holder in the key's value.

        The block raises `LockTimeoutError` after `wait` seconds, and `LockLostError` at its end if
        the lock was lost. The arguments and methods of redis-py's lock work too.
        """
        parsed = LockOptions.parse(self._encode, key, *arguments, ttl=ttl, wait=wait, owner=owner, **options)
        return AsyncLockHandle(self._context, parsed, asyncio.Event)

    async def aclose(self) -> None:
        """Closes this client, its views and the wrapped client."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
