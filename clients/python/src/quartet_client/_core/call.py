"""Runs a command with a key as `WITH key level AFTER token [ID id] META LINE DO command`.

Once an attempt may have been applied, the call ends with the command's result or with
`UnknownOutcomeError`, never with an error that means "not applied".
"""

import math
from contextlib import nullcontext
from typing import Any, NamedTuple

from redis import RedisError, exceptions

from .clock import since_boot
from .command import Command
from .context import Context
from .errors import NETWORK_ERRORS, UnknownOutcomeError, rejects_request_id, unknown_outcome
from .replies import Achieved, checked, parse_metadata
from .request_ids import request_id

# Shards remember request IDs for ten minutes, and the process may be suspended for longer.
_MAX_ID_AGE_S = 480.0


class Answer(NamedTuple):
    reply: Any
    achieved: Achieved


async def call(context: Context, command: Command) -> Answer:
    with request_id() if command.may_write and not command.blocks else nullcontext() as identifier:
        return await _Call(context, command, identifier).run()


class _Call:
    def __init__(self, context: Context, command: Command, identifier: str | None) -> None:
        self._context = context
        self._command = command
        self._id = identifier
        self._maybe_applied = False
        self._id_expires_at = since_boot() + _MAX_ID_AGE_S

    async def run(self) -> Answer:
        # Watches and locks stay at a node that works, instead of returning to a failed leader.
        key = None if self._context.timeout else self._command.key
        try:
            answer = await self._context.retry(
                key, self._attempt, self._can_resend, blocks=self._command.blocks
            )
        except RedisError as error:
            if self._maybe_applied and not isinstance(error, UnknownOutcomeError):
                raise unknown_outcome(error) from error
            raise
        checked(answer.reply)
        return answer

    def _can_resend(self) -> bool:
        return not self._maybe_applied or (self._id is not None and since_boot() < self._id_expires_at)

    async def _attempt(self, node: str, token: str) -> Answer:
        pair = await self._exchange(node, token)
        if rejects_request_id(pair) and not self._maybe_applied:
            # Only the node knows whether the keys share a shard, and which step of a ladder applies.
            self._id = None
            pair = await self._exchange(node, token)
        try:
            reply, metadata = checked(pair)
        except UnknownOutcomeError:
            self._maybe_applied = True
            raise
        (achieved, new_token), session = parse_metadata(metadata), self._context.session
        if new_token:
            session.observe(new_token, token)
        session.achieved = achieved
        return Answer(reply, achieved)

    async def _exchange(self, node: str, token: str) -> Any:
        context, command = self._context, self._command
        options = [*context.terms.words(), "AFTER", token, *(["ID", self._id] if self._id else [])]
        if context.is_watch:
            options.append("CHANGES")
        timeout = context.timeout or (math.inf if command.blocks else None)
        link = await context.transport.connect(node, is_counted=timeout is None)
        if command.carries_values:
            timeout = timeout or link.node.transfer_timeout
        reply = None
        try:
            if not self._can_resend():
                raise exceptions.ConnectionError("the request ID has expired")
            await link.send([[b"WITH", command.key, *options, b"META", b"LINE", b"DO", *command.words]])
            reply = await link.read(binary=command.is_binary, timeout=timeout)
        except NETWORK_ERRORS:
            self._maybe_applied = command.may_write
            raise
        finally:
            await link.release(reusable=reply is not None)
        return reply
