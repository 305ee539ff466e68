"""The driver for `redis.Redis` and `redis.RedisCluster`. Its coroutines block and never suspend."""

import threading
from collections import ChainMap
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from typing import Any, TypeVar, cast

from redis import Connection, Redis, RedisCluster, exceptions
from redis.backoff import NoBackoff
from redis.retry import Retry

from ._core.command import Callbacks
from ._core.driver import SILENCE, Flag, Semaphore, Socket
from ._core.endpoints import Endpoint

T = TypeVar("T")


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that awaits only this driver."""
    try:
        work.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("the blocking driver suspended")


class _Socket:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    async def send(self, commands: Sequence[Sequence[Any]], is_alive: Callable[[], Awaitable[bool]]) -> None:
        if (socket := cast(Any, self._connection)._sock) is None:
            raise exceptions.ConnectionError("the connection is closed")
        for chunk in self._connection.pack_commands(commands):
            rest = memoryview(chunk).cast("B")
            while rest:
                try:
                    rest = rest[socket.send(rest) :]
                except TimeoutError as error:
                    if not await is_alive():
                        raise exceptions.TimeoutError("the node has stopped reading") from error
                except OSError as error:
                    raise exceptions.ConnectionError(f"cannot send to the node: {error}") from error

    async def read(self, binary: bool, timeout: float) -> Any:
        try:
            return self._connection.read_response(binary, timeout=timeout, disconnect_on_error=False)
        except exceptions.ResponseError as error:
            return error
        except exceptions.TimeoutError:
            return SILENCE

    async def is_quiet(self) -> bool:
        with suppress(exceptions.RedisError):
            return self._connection.is_connected and not self._connection.can_read()
        return False

    async def close(self) -> None:
        self._connection.disconnect()


class _Flag:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self, timeout: float) -> bool:
        return self._event.wait(timeout)


class _Semaphore:
    def __init__(self, count: int) -> None:
        self._semaphore = threading.Semaphore(count)

    async def acquire(self) -> object:
        return self._semaphore.acquire()

    def release(self) -> None:
        self._semaphore.release()


class BlockingDriver:
    def __init__(self, client: Redis | RedisCluster) -> None:
        self._client = client

    async def open(self, endpoint: Endpoint, timeout: float) -> Socket:
        limits = {
            "socket_timeout": timeout,
            "socket_connect_timeout": timeout,
            "retry": Retry(NoBackoff(), 0),
        }
        connection = endpoint.connection_class(**endpoint.settings | limits)
        connection.connect()
        return _Socket(connection)

    async def cluster_nodes(self) -> list[str]:
        return [node.name for node in cast(RedisCluster, self._client).get_nodes()]

    async def refresh_slots(self) -> None:
        with suppress(exceptions.RedisError, exceptions.RedisClusterException):
            cast(RedisCluster, self._client).nodes_manager.initialize()

    def callbacks(self) -> Callbacks:
        client = self._client
        if isinstance(client, RedisCluster):
            # Those of the JSON commands are registered with the cluster, and not with its nodes.
            node = client.get_redis_connection(client.get_nodes()[0])
            return ChainMap(node.response_callbacks, client.cluster_response_callbacks)
        return cast(Callbacks, client.response_callbacks)

    def flag(self) -> Flag:
        return _Flag()

    def semaphore(self, count: int) -> Semaphore:
        return _Semaphore(count)

    def spawn(self, work: Coroutine[Any, Any, object]) -> None:
        threading.Thread(target=run, args=(work,), name="quartet", daemon=True).start()

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        return await work

    async def close(self) -> None:
        self._client.close()
