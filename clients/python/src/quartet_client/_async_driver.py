"""The driver for `redis.asyncio.Redis` and `redis.asyncio.RedisCluster`.

With a socket timeout, redis-py sends with `asyncio.wait_for`, which can discard a cancellation in
Python 3.11. So its connections have none here, and the wrapped client runs only in other tasks.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from typing import Any, TypeVar, cast

from redis import exceptions
from redis.asyncio import Connection, Redis, RedisCluster
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

from ._core.command import Callbacks
from ._core.driver import SILENCE, Flag, Semaphore, Socket
from ._core.endpoints import Endpoint

T = TypeVar("T")


class _Socket:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    async def send(self, commands: Sequence[Sequence[Any]], is_alive: Callable[[], Awaitable[bool]]) -> None:
        writer = self._connection._writer
        if writer is None or writer.is_closing():
            raise exceptions.ConnectionError("the connection is closed")
        # The event loop sends what does not fit now, while the caller waits for the reply.
        writer.writelines(self._connection.pack_commands(commands))

    async def read(self, binary: bool, timeout: float) -> Any:
        try:
            # With a finite timeout, redis-py would return None, which is also a reply.
            async with asyncio.timeout(timeout):
                return await self._connection.read_response(binary, math.inf, disconnect_on_error=False)
        except exceptions.ResponseError as error:
            return error
        except TimeoutError:
            return SILENCE

    async def is_quiet(self) -> bool:
        reader, writer = self._connection._reader, self._connection._writer
        return not (reader is None or writer is None or reader.at_eof() or writer.is_closing())

    async def close(self) -> None:
        if writer := self._connection._writer:
            writer.transport.abort()
        await self._connection.disconnect(nowait=True)


class _Flag:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self, timeout: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._event.wait()
        return self._event.is_set()


class AsyncDriver:
    def __init__(self, client: Redis | RedisCluster) -> None:
        self._client = client
        # The event loop keeps only weak references to tasks.
        self._tasks: set[asyncio.Task[Any]] = set()
        self._is_closed = False

    async def open(self, endpoint: Endpoint, timeout: float) -> Socket:
        limits = {"socket_timeout": None, "socket_connect_timeout": timeout, "retry": Retry(NoBackoff(), 0)}
        connection = endpoint.connection_class(**endpoint.settings | limits)
        try:
            async with asyncio.timeout(timeout):
                await connection.connect()
        except TimeoutError as error:
            raise exceptions.TimeoutError("the node did not accept a connection in time") from error
        return _Socket(connection)

    async def cluster_nodes(self) -> list[str]:
        client = cast(RedisCluster, self._client)
        try:
            if not client.nodes_manager.slots_cache:
                await self.shield(client.initialize())
        except exceptions.RedisClusterException as error:
            raise exceptions.ConnectionError(str(error)) from error
        return [node.name for node in client.get_nodes()]

    async def refresh_slots(self) -> None:
        if not self._is_closed:
            with suppress(exceptions.RedisError, exceptions.RedisClusterException):
                await cast(RedisCluster, self._client).nodes_manager.initialize()

    def callbacks(self) -> Callbacks:
        return cast(Callbacks, self._client.response_callbacks)

    def flag(self) -> Flag:
        return _Flag()

    def semaphore(self, count: int) -> Semaphore:
        return asyncio.Semaphore(count)

    def spawn(self, work: Coroutine[Any, Any, object]) -> None:
        self._start(work)

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        return await asyncio.shield(self._start(work))

    async def close(self) -> None:
        self._is_closed = True
        await self._client.aclose()

    def _start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task
