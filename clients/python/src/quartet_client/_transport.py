"""The transport for `redis.Redis` and `redis.RedisCluster`. Its coroutines block and never suspend."""

import math
import threading
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, TypeVar, cast

from redis import Connection, ConnectionPool, Redis, RedisCluster, exceptions
from redis.backoff import NoBackoff
from redis.retry import Retry

from ._core.command import Callbacks
from ._core.transport import UNLIMITED_CONNECTIONS, Flag, Link, Transport

T = TypeVar("T")


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that awaits only this transport."""
    try:
        work.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("the blocking transport suspended")


@dataclass
class _Link:
    pool: ConnectionPool
    connection: Connection

    async def send(self, commands: Sequence[Sequence[Any]]) -> None:
        if not self.connection.is_connected:
            raise exceptions.ConnectionError("the connection is closed")
        self.connection.send_packed_command(self.connection.pack_commands(commands), check_health=False)

    async def read(self, *, binary: bool = False, timeout: float | None = None) -> Any:
        limit: dict[str, Any] = {"timeout": None if timeout == math.inf else timeout} if timeout else {}
        try:
            return self.connection.read_response(binary, **limit)
        except exceptions.ResponseError as error:
            return error

    async def release(self, *, reusable: bool) -> None:
        if not reusable:
            self.connection.disconnect()
        self.pool.release(self.connection)


class _Flag:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self, timeout: float) -> bool:
        return self._event.wait(timeout)


class BlockingTransport(Transport):
    def __init__(self, client: Redis | RedisCluster) -> None:
        super().__init__()
        self._client = client
        self._private: dict[str, ConnectionPool] = {}
        self._is_closed = False

    async def nodes(self) -> list[str]:
        return [""] if isinstance(self._client, Redis) else [node.name for node in self._client.get_nodes()]

    def leader(self, key: Any) -> str | None:
        if isinstance(self._client, Redis):
            return None
        replicas = self._client.nodes_manager.slots_cache.get(self._client.keyslot(key))
        return replicas[0].name if replicas else None

    async def refresh(self) -> None:
        if isinstance(self._client, RedisCluster):
            with suppress(exceptions.RedisError, exceptions.RedisClusterException):
                self._client.nodes_manager.initialize()

    async def connect(self, node: str, *, private: bool) -> Link:
        if self._is_closed:
            raise exceptions.RedisError("the client is closed")
        pool = self._client_of(node).connection_pool
        if private:
            pool = self._private.get(node) or self._private.setdefault(node, _pool_like(pool))
        return _Link(pool, pool.get_connection())

    def callbacks(self) -> Callbacks:
        return cast(Callbacks, self._client_of(run(self.nodes())[0]).response_callbacks)

    def flag(self) -> Flag:
        return _Flag()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        threading.Thread(target=run, args=(work,), name="quartet", daemon=True).start()

    async def close(self) -> None:
        self._is_closed = True
        for pool in list(self._private.values()):
            pool.disconnect(inuse_connections=False)
        self._client.close()

    def _client_of(self, name: str) -> Redis:
        if isinstance(self._client, Redis):
            return self._client
        if node := self._client.get_node(node_name=name):
            return self._client.get_redis_connection(node)
        raise exceptions.ConnectionError(f"{name} has left the cluster")


def _pool_like(model: ConnectionPool) -> ConnectionPool:
    settings: dict[str, Any] = {**model.connection_kwargs, "retry": Retry(NoBackoff(), 0)}
    return ConnectionPool(model.connection_class, UNLIMITED_CONNECTIONS, **settings)
