"""Runs what WITH cannot: pipelines, transactions, and commands without a key.

A batch sets the level and the session on its own connection, and waits for the confirmation, so
that no command can run without them. Its commands have no request IDs and are never resent.
"""

import math
from collections.abc import Sequence
from typing import Any

from redis import ResponseError, WatchError

from .command import Command
from .context import Context
from .errors import NETWORK_ERRORS, is_temporary, token_without_stranded_writes, typed, unknown_outcome
from .node import Link
from .replies import checked, text


class Batch:
    """Keeps its connection from the first command until `close`, as WATCH requires."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._link: Link | None = None
        self._tests_multi = False
        self._is_watching = False
        self._is_reusable = True

    async def run(self, commands: Sequence[Command], *, atomic: bool = False) -> list[Any]:
        """Returns one raw reply or error for each command."""
        sent = [command for command in commands if not command.is_empty]
        self._tests_multi = atomic or any(command.name == "watch" for command in sent)
        is_first = self._link is None
        link, token = await self._prepare(sent[0].key if sent else None)
        was_reusable, self._is_reusable = self._is_reusable, False
        try:
            replies = await self._exchange(link, sent, atomic)
            new_token = await self._read_token(link)
        except (*NETWORK_ERRORS, ResponseError) as error:
            await self._context.transport.avoid(link.node.name)
            if any(command.may_write for command in sent):
                raise unknown_outcome(error) from error
            raise
        session, stranded = self._context.session, next(filter(token_without_stranded_writes, replies), None)
        if stranded is None or not session.recover(token, stranded):
            session.observe(new_token, token)
        elif is_first and _has_applied_nothing(sent, replies, atomic):
            await self._context.transport.avoid(link.node.name)
            await self.close()
            self._is_reusable = True
            return await self.run(commands, atomic=atomic)
        session.achieved = None
        self._is_watching = not atomic and (self._is_watching or any(c.name == "watch" for c in sent))
        if any(isinstance(reply, ResponseError) and is_temporary(typed(reply)) for reply in replies):
            # The connection's session may be the cause, and must not delay its next user.
            await self._context.transport.avoid(link.node.name)
        else:
            self._is_reusable = was_reusable
        results = iter(_transaction_results(replies) if atomic else replies)
        return [None if command.is_empty else next(results) for command in commands]

    async def close(self) -> None:
        link, self._link = self._link, None
        if link:
            await link.release(reusable=self._is_reusable and not self._is_watching)

    async def _prepare(self, key: Any) -> tuple[Link, str]:
        if self._link is None:
            return await self._context.retry(key, self._connect)
        token = self._context.session.token or "new"
        try:
            await self._configure(self._link, token)
        except NETWORK_ERRORS as error:
            raise WatchError("the connection closed after WATCH; repeat the transaction") from error
        return self._link, token

    async def _connect(self, node: str, token: str) -> tuple[Link, str]:
        link = await self._context.transport.connect(node)
        try:
            # If MULTI were rejected later, the commands after it would run one by one.
            await self._configure(link, token, *([["MULTI"], ["DISCARD"]] if self._tests_multi else []))
        except BaseException:
            await link.release(reusable=False)
            raise
        self._link = link
        return link, token

    async def _configure(self, link: Link, token: str, *tests: list[str]) -> None:
        lines: list[list[Any]] = [
            ["CONSISTENCY", *self._context.terms.words()],
            ["SESSION", "RESUME", token],
            *tests,
        ]
        await link.send(lines)
        for reply in [await link.read(timeout=self._context.timeout) for _ in lines]:
            checked(reply)

    async def _exchange(self, link: Link, commands: Sequence[Command], atomic: bool) -> list[Any]:
        lines = [command.words for command in commands]
        binary = [command.is_binary for command in commands]
        if atomic:
            lines, binary = [["MULTI"], *lines, ["EXEC"]], [False, *binary, False]
        timeout = math.inf if any(command.blocks for command in commands) else self._context.timeout
        if any(command.carries_values for command in commands):
            timeout = timeout or link.node.transfer_timeout
        await link.send([*lines, ["SESSION", "TOKEN"]])
        return [await link.read(binary=is_binary, timeout=timeout) for is_binary in binary]

    async def _read_token(self, link: Link) -> str:
        token = await link.read(timeout=self._context.timeout)
        if isinstance(token, ResponseError):
            # SESSION TOKEN shares the deadline of a command before it that timed out.
            await link.send([["CONSISTENCY", "linearizable"], ["SESSION", "TOKEN"]])
            _, token = [await link.read(timeout=self._context.timeout) for _ in range(2)]
        return text(checked(token))


def _has_applied_nothing(commands: Sequence[Command], replies: list[Any], atomic: bool) -> bool:
    """Whether stranded writes have failed every command that may write."""
    if atomic:
        return token_without_stranded_writes(replies[-1]) is not None
    pairs = zip(commands, replies, strict=True)
    return all(token_without_stranded_writes(reply) for command, reply in pairs if command.may_write)


def _transaction_results(replies: list[Any]) -> Any:
    *_, results = map(checked, replies)
    if results is None:
        raise WatchError("Watched variable changed.")
    return results
