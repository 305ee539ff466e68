"""The transport for `redis.asyncio.Redis` and `redis.asyncio.RedisCluster`."""

import asyncio
import math
from collections.abc import Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, cast

from redis import exceptions
from redis.asyncio import Connection, ConnectionPool, Redis, RedisCluster
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

from ._core.command import Callbacks
from ._core.transport import UNLIMITED_CONNECTIONS, Flag, Link, Transport


@contextmanager
def _cancellable() -> Iterator[None]:
    """redis-py sends with `asyncio.wait_for`, which can discard a cancellation in Python 3.11."""
    task = asyncio.current_task()
    requests = task.cancelling() if task else 0
    yield
    if task and task.cancelling() > requests:
        raise asyncio.CancelledError


@dataclass
class _Link:
    pool: ConnectionPool
    connection: Connection

    async def send(self, commands: Sequence[Sequence[Any]]) -> None:
        if not self.connection.is_connected:
            raise exceptions.ConnectionError("the connection is closed")
        packed = self.connection.pack_commands(commands)
        with _cancellable():
            await self.connection.send_packed_command(packed, check_health=False)

    async def read(self, *, binary: bool = False, timeout: float | None = None) -> Any:
        try:
            # With a finite timeout, redis-py would return None, which is also a reply.
            async with asyncio.timeout(None if timeout == math.inf else timeout):
                return await self.connection.read_response(binary, math.inf if timeout else None)
        except exceptions.ResponseError as error:
            return error
        except TimeoutError as error:
            raise exceptions.TimeoutError(f"the node sent no reply for {timeout} s") from error

    async def release(self, *, reusable: bool) -> None:
        if not reusable:
            await self.connection.disconnect(nowait=True)
        await self.pool.release(self.connection)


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


class AsyncTransport(Transport):
    def __init__(self, client: Redis | RedisCluster) -> None:
        super().__init__()
        self._client = client
        self._private: dict[str, ConnectionPool] = {}
        # The event loop keeps only weak references to tasks.
        self._tasks: set[asyncio.Task[None]] = set()
        self._is_closed = False

    async def nodes(self) -> list[str]:
        if self._is_closed:
            raise exceptions.RedisError("the client is closed")
        if isinstance(self._client, Redis):
            return [""]
        try:
            with _cancellable():
                await self._client.initialize()
        except exceptions.RedisClusterException as error:
            raise exceptions.ConnectionError(str(error)) from error
        return [node.name for node in self._client.get_nodes()]

    def leader(self, key: Any) -> str | None:
        if isinstance(self._client, Redis):
            return None
        replicas = self._client.nodes_manager.slots_cache.get(self._client.keyslot(key))
        return replicas[0].name if replicas else None

    async def refresh(self) -> None:
        if isinstance(self._client, RedisCluster) and not self._is_closed:
            with suppress(exceptions.RedisError, exceptions.RedisClusterException):
                await self._client.nodes_manager.initialize()

    async def connect(self, node: str, *, private: bool) -> Link:
        # The asyncio cluster client has no ConnectionPool to share.
        if isinstance(self._client, Redis) and not private:
            pool = self._client.connection_pool
        else:
            pool = self._private.get(node) or self._private.setdefault(node, self._new_pool(node))
        link = None
        try:
            with _cancellable():
                link = _Link(pool, await pool.get_connection())
        except asyncio.CancelledError:
            if link:
                await link.release(reusable=True)
            raise
        return link

    def callbacks(self) -> Callbacks:
        return cast(Callbacks, self._client.response_callbacks)

    def flag(self) -> Flag:
        return _Flag()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        self._is_closed = True
        for pool in list(self._private.values()):
            await pool.disconnect()
        await self._client.aclose()

    def _new_pool(self, node: str) -> ConnectionPool:
        client = self._client
        model = client.connection_pool if isinstance(client, Redis) else client.get_node(node_name=node)
        if model is None:
            raise exceptions.ConnectionError(f"{node} has left the cluster")
        settings: dict[str, Any] = {**model.connection_kwargs, "retry": Retry(NoBackoff(), 0)}
        return ConnectionPool(model.connection_class, UNLIMITED_CONNECTIONS, **settings)
