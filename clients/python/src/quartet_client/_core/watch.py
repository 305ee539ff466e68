"""Follows a change stream. The state advances only after a reply, so any step can be repeated.

A listing takes the present position, describes the keys, takes the present again, and replays the
changes between the two. At the second position, the reader's copy equals the store. It also
replays between the steps of a listing, so that a long one does not outlast the history.
"""

import re
from dataclasses import replace
from typing import Any

from redis import RedisError
from redis.client import NEVER_DECODE

from .command import Command
from .context import MAX_DELAY_S, Context
from .dispatch import execute
from .errors import TooOldError, is_temporary
from .events import Change, Status
from .replies import fields, text
from .session import ImplicitSession
from .terms import Terms

Events = list[Change | Status]

_BLOCK_S = 1.0
# A large commit can take this long. Probes detect a silent node much earlier.
_TIMEOUT_S = 120.0
_PAGE = 128
_REPLAY_PAGE = 512
_SCAN_COUNT = 2000
# The steps of a listing between two replays double up to this number, while a replay covers less than
# this time and these bytes. The nodes keep more than twice as much of any changes.
_MAX_STEPS, _REPLAY_MS, _REPLAY_BYTES = 16, 3000, 1 << 20


class Follower:
    def __init__(
        self, context: Context, target: bytes, *, exact: bool, initial: bool = False, after: str | None = None
    ) -> None:
        if after and not re.fullmatch(r"[0-9]+-[0-9]+", after):
            raise ValueError("`after` must be the ID of an event; omit it to start at the present")
        # With its own session, the watch does not wait for the reader's unresolved writes.
        self._context = replace(
            context, session=ImplicitSession(), terms=Terms(), retry_for=0, timeout=_TIMEOUT_S, is_watch=True
        )
        self._reader = context.session
        self._target, self._exact, self._initial = target, exact, initial
        self._stream = (b"__change__:" if exact else b"__changes__:") + target
        self._position = self._listed_at = after or ""
        self._cursor: bytes | None = None
        self._keys: list[bytes] = []
        self._steps = self._interval = 0
        self._step = self._resume if after else self._start

    async def poll(self) -> Events:
        """Sends one command and returns its events."""
        try:
            events = await self._step()
        except RedisError as error:
            if isinstance(error, TooOldError) and self._initial:
                self._step = self._start
                return [Status("reset")]
            if not is_temporary(error):
                raise
            await self._context.transport.sleep(MAX_DELAY_S)
            return [Status("behind", error=error)]
        # Progress alone must not move the reader's session ahead of its replicas.
        if (token := self._context.session.token) and any(isinstance(event, Change) for event in events):
            self._reader.observe(token)
        return events

    async def _start(self) -> Events:
        self._position = await self._present()
        self._keys, self._cursor = ([self._target], None) if self._exact else ([], b"0")
        self._steps, self._interval = 0, 2
        self._step = self._list if self._initial else self._follow
        return [Status("ready", None if self._initial else self._position)]

    async def _list(self) -> Events:
        if self._steps >= self._interval or not (self._keys or self._cursor):
            self._listed_at, self._step = await self._present(), self._replay
            begin_ms, end_ms = (int(each.split("-")[0]) for each in (self._position, self._listed_at))
            self._interval = min(2 * self._interval, _MAX_STEPS) if end_ms < begin_ms + _REPLAY_MS else 1
            self._steps = 0
            return []
        events = await (self._describe() if self._keys else self._scan())
        self._steps += 1
        return events

    async def _describe(self) -> Events:
        page = self._keys[:_PAGE]
        items = zip(page, await self._send("DESCRIBE", *page), strict=True)
        del self._keys[:_PAGE]
        entries = (fields(item) | {"key": key, "event": "listed"} for key, item in items if item)
        return [Change.parse(None, entry) for entry in entries]

    async def _scan(self) -> Events:
        pattern = re.sub(rb"[*?\[\]\\]", rb"\\\g<0>", self._target) + b"*"
        cursor, self._keys = await self._send("SCAN", self._cursor, "MATCH", pattern, "COUNT", _SCAN_COUNT)
        self._cursor = None if cursor == b"0" else cursor
        return []

    async def _replay(self) -> Events:
        first = f"({self._position}"
        page = await self._send("XRANGE", self._stream, first, self._listed_at, "COUNT", _REPLAY_PAGE)
        events: Events = [replace(change, id=None) for change in self._take(page)]
        if sum(len(fields(entry).get("value", b"")) for _, entry in page) >= _REPLAY_BYTES:
            self._interval = 1
        if len(page) < _REPLAY_PAGE:
            self._advance(self._listed_at)
            if self._keys or self._cursor:
                self._step = self._list
            else:
                self._step = self._follow
                events.append(Status("synced", self._position))
        return events

    async def _resume(self) -> Events:
        events: Events = [Status("ready", self._position), *await self._read()]
        self._step = self._follow
        return events

    async def _follow(self) -> Events:
        changes = await self._read("BLOCK", round(_BLOCK_S * 1000))
        return [*changes] or [Status("progress", self._position)]

    async def _read(self, *options: str | int) -> list[Change]:
        streams = await self._send("XREAD", *options, "STREAMS", self._stream, self._position)
        changes = self._take(dict(streams or ()).get(self._stream, []))
        if achieved := self._context.session.achieved:
            self._advance(_position_after(achieved.as_of))
        return changes

    def _take(self, entries: list[Any]) -> list[Change]:
        if entries:
            self._position = text(entries[-1][0])
        return [Change.parse(text(position), fields(entry)) for position, entry in entries]

    def _advance(self, position: str) -> None:
        self._position = max(self._position, position, key=lambda each: [*map(int, each.split("-"))])

    async def _present(self) -> str:
        return text(fields(await self._send("XINFO", "STREAM", self._stream))["last-generated-id"])

    async def _send(self, *words: Any) -> Any:
        return await execute(self._context, Command(*words, **{NEVER_DECODE: True}))


def _position_after(timestamp: int) -> str:
    """The position after all changes up to a commit timestamp."""
    milliseconds, counter = divmod(timestamp, 1 << 16)
    return f"{milliseconds}-{counter << 32 | 0xFFFF_FFFF}"
