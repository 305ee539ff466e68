"""Pipelines. The classes of redis-py queue the commands, and a `Batch` runs them."""

from collections.abc import Callable
from typing import Any, cast

import redis.asyncio.client
import redis.client
from redis._parsers.encoders import Encoder
from redis.typing import KeyT

from ._core.batch import Batch
from ._core.command import Command
from ._core.context import Context
from ._core.replies import checked
from ._core.sizes import check_transaction
from ._core.transaction import run_with_id
from ._driver import run


class _Batched:
    """The part that both pipelines share. These attributes belong to redis-py's base classes."""

    command_stack: list[Any]
    scripts: set[Any]
    watching: bool
    explicit_transaction: bool

    def __init__(self, context: Callable[[], Context], client: Any, transaction: bool) -> None:
        cast(Any, super()).__init__(None, {}, transaction, None)
        self._context, self._client, self._is_atomic = context, client, transaction
        self._batch: Batch | None = None

    def get_encoder(self) -> Encoder:
        return cast(Encoder, self._client.get_encoder())

    def json(self, *arguments: Any, **options: Any) -> Any:
        """As in redis-py: the commands on JSON documents, which this pipeline queues."""
        documents = self._client.json(*arguments, **options)
        documents.execute_command = cast(Any, self).execute_command
        return documents

    async def _run_now(self, command: Command) -> Any:
        [result] = await self._run([command], atomic=False)
        checked(result)
        self.watching = command.name != "unwatch"
        return result

    async def _run_queued(self, raise_on_error: bool) -> list[Any]:
        try:
            commands = [Command(*args, **options) for args, options in self.command_stack]
            if not commands and not self.watching:
                return []
            for script in self.scripts:
                if await self._run_now(Command("SCRIPT EXISTS", script.sha)) != [True]:
                    await self._run_now(Command("SCRIPT LOAD", script.script))
            results = await self._run(commands, atomic=self._is_atomic or self.explicit_transaction)
            return [checked(result) for result in results] if raise_on_error else results
        finally:
            await self._clear()

    async def _run(self, commands: list[Command], *, atomic: bool) -> list[Any]:
        if atomic:
            check_transaction(sum(command.size for command in commands))
        context = self._context()
        replies = await run_with_id(context, commands) if atomic and self._batch is None else None
        if replies is None:
            self._batch = self._batch or Batch(context)
            replies = await self._batch.run(commands, atomic=atomic)
        callbacks = context.transport.driver.callbacks()
        return [command.decode(reply, callbacks) for command, reply in zip(commands, replies, strict=True)]

    async def _clear(self) -> None:
        self.command_stack, self.scripts = [], set()
        self.watching = self.explicit_transaction = False
        batch, self._batch = self._batch, None
        if batch:
            await batch.close()


class Pipeline(_Batched, redis.client.Pipeline):
    def immediate_execute_command(self, *args: Any, **options: Any) -> Any:
        return run(self._run_now(Command(*args, **options)))

    def watch(self, *names: KeyT) -> Any:
        """As in redis-py, where it has no annotations."""
        return super().watch(*names)  # type: ignore[no-untyped-call]

    def execute(self, raise_on_error: bool = True) -> list[Any]:
        return run(self._run_queued(raise_on_error))

    def reset(self) -> None:  # type: ignore[override]  # As in the base class.
        run(self._clear())


class AsyncPipeline(_Batched, redis.asyncio.client.Pipeline):  # type: ignore[misc]  # Its bases conflict.
    async def immediate_execute_command(self, *args: Any, **options: Any) -> Any:
        return await self._run_now(Command(*args, **options))

    async def execute(self, raise_on_error: bool = True) -> list[Any]:
        return await self._run_queued(raise_on_error)

    async def reset(self) -> None:  # type: ignore[override]  # As in the base class.
        await self._clear()
