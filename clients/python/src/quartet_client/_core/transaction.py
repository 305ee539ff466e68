"""Runs a weak transaction on one key as `WITH … DO MULTI`, so that it has a request ID."""

from collections.abc import Sequence
from typing import Any

from redis import ResponseError

from .call import call
from .command import Command
from .context import Context


class _Multi(Command):
    def __init__(self, commands: Sequence[Command]) -> None:
        # Nothing blocks in a transaction, and the commands decode their own replies.
        self.key, self.may_write, self.blocks, self.is_binary = commands[0].key, True, False, False
        self.carries_values = any(it.carries_values for it in commands)
        self.words = ["MULTI", *(word for it in commands for word in (len(it.words), *it.words))]


async def run_with_id(context: Context, commands: Sequence[Command]) -> list[Any] | None:
    """Returns the raw replies, or `None` if nothing was applied and a `Batch` must run the commands."""
    has_one_key = all(it.key is not None and it.key == commands[0].key and not it.is_empty for it in commands)
    if not (context.terms.may_be_weak and has_one_key and any(it.may_write for it in commands)):
        return None
    try:
        return list((await call(context, _Multi(commands))).reply)
    except ResponseError as error:
        # Older nodes reject this form, as all do if it has a script or an invalid command.
        if type(error) is ResponseError:
            return None
        raise
