"""Runs what WITH cannot: pipelines, transactions, and commands without a key.

A batch sets the level and the session on a private connection, and waits for the confirmation, so
that no command can run without them. Its commands have no request IDs and are never resent.
"""

import math
from collections.abc import Sequence
from typing import Any

from redis import ResponseError, WatchError

from .command import Command
from .context import Context
from .errors import NETWORK_ERRORS, is_temporary, typed, unknown_outcome
from .replies import checked, text
from .transport import Link


class Batch:
    """Keeps its connection from the first command until `close`, as WATCH requires."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._link: Link | None = None
        self._node = ""
        self._is_watching = False
        self._is_reusable = True

    async def run(self, commands: Sequence[Command], *, atomic: bool = False) -> list[Any]:
        """Returns one raw reply or error for each command."""
        sent = [command for command in commands if not command.is_empty]
        link, token = await self._prepare(sent[0].key if sent else None)
        was_reusable, self._is_reusable = self._is_reusable, False
        try:
            replies = await self._exchange(link, sent, atomic)
            self._context.session.observe(await self._read_token(link), token)
        except (*NETWORK_ERRORS, ResponseError) as error:
            self._context.transport.avoid(self._node)
            if any(command.may_write for command in sent):
                raise unknown_outcome(error) from error
            raise
        self._context.session.achieved = None
        self._is_watching = not atomic and (self._is_watching or any(c.name == "watch" for c in sent))
        if any(isinstance(reply, ResponseError) and is_temporary(typed(reply)) for reply in replies):
            # The connection's session may be the cause, and must not delay its next user.
            self._context.transport.avoid(self._node)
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
        link = await self._context.transport.connect(node, private=True)
        try:
            await self._configure(link, token)
        except BaseException:
            await link.release(reusable=False)
            raise
        self._link, self._node = link, node
        return link, token

    async def _configure(self, link: Link, token: str) -> None:
        await link.send([["CONSISTENCY", *self._context.terms.words()], ["SESSION", "RESUME", token]])
        for reply in [await link.read(timeout=self._context.timeout) for _ in range(2)]:
            checked(reply)

    async def _exchange(self, link: Link, commands: Sequence[Command], atomic: bool) -> list[Any]:
        lines = [command.words for command in commands]
        binary = [command.is_binary for command in commands]
        if atomic:
            lines, binary = [["MULTI"], *lines, ["EXEC"]], [False, *binary, False]
        timeout = math.inf if any(command.blocks for command in commands) else self._context.timeout
        await link.send([*lines, ["SESSION", "TOKEN"]])
        return [await link.read(binary=is_binary, timeout=timeout) for is_binary in binary]

    async def _read_token(self, link: Link) -> str:
        token = await link.read(timeout=self._context.timeout)
        if isinstance(token, ResponseError):
            # SESSION TOKEN shares the deadline of a command before it that timed out.
            await link.send([["CONSISTENCY", "linearizable"], ["SESSION", "TOKEN"]])
            _, token = [await link.read(timeout=self._context.timeout) for _ in range(2)]
        return text(checked(token))


def _transaction_results(replies: list[Any]) -> Any:
    *_, results = map(checked, replies)
    if results is None:
        raise WatchError("Watched variable changed.")
    return results
