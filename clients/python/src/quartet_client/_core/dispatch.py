"""Sends a single command in the form that it supports."""

from dataclasses import replace
from typing import Any

from .batch import Batch
from .call import call
from .command import Command
from .context import Context
from .replies import checked


async def execute(context: Context, command: Command) -> Any:
    """Returns the raw reply."""
    if command.key is not None:
        return (await call(context, command)).reply
    if command.may_write:
        return await _run_alone(context, command)
    return await context.retry(None, lambda *_: _run_alone(replace(context, retry_for=0), command))


async def _run_alone(context: Context, command: Command) -> Any:
    batch = Batch(context)
    try:
        [reply] = await batch.run([command])
    finally:
        await batch.close()
    return checked(reply)
