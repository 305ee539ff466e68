"""The blocking client."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Literal, Self, cast

from redis import Redis, RedisCluster
from redis.commands.core import CoreCommands, Script
from redis.typing import KeyT, ScriptTextT

from ._core.claim import Claim
from ._core.command import Command
from ._core.dispatch import execute
from ._core.events import Change, Status
from ._core.lock import Lock
from ._core.watch import Follower
from ._pipeline import Pipeline
from ._transport import BlockingTransport, run
from ._view import View


class Quartet(View, CoreCommands):
    """The commands of redis-py, at a consistency level and in a session.

    The default level is `linearizable`. Temporary failures are retried for `retry_for` seconds.
    """

    _is_async_client: Literal[False] = False

    def __init__(self, client: Redis | RedisCluster, *, retry_for: float = 5.0) -> None:
        if not isinstance(client, Redis | RedisCluster):
            raise TypeError("expected redis.Redis or RedisCluster; use AsyncQuartet for redis.asyncio")
        super().__init__(BlockingTransport(client), client.get_encoder(), retry_for)
        self._event_dispatcher = client._event_dispatcher
        self.client = client
        """The wrapped client, for subscriptions. Its commands are outside the session."""

    def execute_command(self, *args: Any, **options: Any) -> Any:
        command = Command(*args, **options)
        if command.is_plain:
            return self.client.execute_command(*args, **options)  # type: ignore[no-untyped-call]
        reply = run(execute(self._context(), command))
        return command.decode(reply, self._transport.callbacks())

    def pipeline(self, transaction: bool = True, shard_hint: str | None = None) -> Pipeline:
        """As in redis-py, with keys in any slots. A transaction needs a strong level."""
        return Pipeline(self._context, self._encoder, transaction)

    def transaction(self, func: Callable[[Pipeline], Any], *watches: KeyT, **options: Any) -> Any:
        """As in redis-py: repeats `func` until no watched key changes before EXEC."""
        return Redis.transaction(cast(Redis, self), cast(Any, func), *watches, **options)

    def register_script(self, script: ScriptTextT) -> Script:
        """As in redis-py. The script runs at this view's level."""
        return Script(cast(Redis, self), script)

    def watch(  # type: ignore[override]  # redis-py supports the WATCH command only on pipelines.
        self, prefix: str | bytes, *, exact: bool = False, initial: bool = False, after: str | None = None
    ) -> Iterator[Change | Status]:
        """Yields every committed change under a prefix, or of one key with `exact`.

        The watch starts at its first event, or `after` an event's ID. With `initial`, it lists the
        keys whenever it has no usable position. Otherwise an old position raises `TooOldError`.
        """
        follower = Follower(self._context(), self._encode(prefix), exact=exact, initial=initial, after=after)
        while True:
            yield from run(follower.poll())

    @contextmanager
    def lock(
        self, key: str | bytes, *, ttl: float = 10.0, wait: float | None = None, owner: str | None = None
    ) -> Iterator[Lock[threading.Event]]:
        """Holds a lock during a block. `owner` names the holder in the key's value.

        Raises `LockTimeoutError` after `wait` seconds, and `LockLostError` at the end of a block
        during which the lock was lost.
        """
        claim = Claim(self._context(), self._encode(key), ttl, owner)
        lock = Lock(claim, run(claim.acquire(wait)), threading.Event())
        try:
            yield lock
        finally:
            run(lock._release())
        lock._raise_if_lost()

    def close(self) -> None:
        """Closes this client, its views and the wrapped client."""
        run(self._transport.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
