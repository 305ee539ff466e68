"""The connections to one node, and the check that it still responds.

A reply may take long for a good reason, and a frozen node closes no connection. So a caller that
has waited for a while sends PING on another connection, and waits on as long as the node answers.
"""

import math
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from redis import RedisError, exceptions

from .driver import SILENCE, Driver, Flag, Socket
from .endpoints import Endpoint
from .errors import ReplyTimeoutError

_PROBE_AFTER_S = 1.25
# Any reply in this time makes a probe unnecessary.
_RECENT_S = 0.5
# A connection that was used this recently is not checked for having been closed.
_JUST_USED_S = 0.01
_MAX_IDLE = 128


class Node:
    def __init__(self, name: str, endpoint: Endpoint, driver: Driver, timeout: float) -> None:
        self.name = name
        self.failed_at = self.heard_at = -math.inf
        self.reply_timeout = endpoint.reply_timeout
        self.transfer_timeout = endpoint.transfer_timeout
        self._endpoint, self._driver, self._timeout = endpoint, driver, timeout
        self._turns = driver.semaphore(endpoint.max_connections)
        self._idle: list[tuple[Socket, float]] = []
        self._probe: Flag | None = None
        self._is_closed = False

    async def connect(self, *, is_counted: bool = False) -> "Link":
        """Calls that are counted share the wrapped client's connection limit."""
        if not is_counted:
            return Link(self, await self._socket(), False)
        failed_at = self.failed_at
        await self._turns.acquire()
        try:
            if self.failed_at > max(failed_at, self.heard_at):
                raise exceptions.ConnectionError("the node failed while the call waited for a connection")
            return Link(self, await self._socket(), True)
        except BaseException:
            self._turns.release()
            raise

    async def take_back(self, socket: Socket, *, is_reusable: bool, is_counted: bool) -> None:
        if is_counted:
            self._turns.release()
        if is_reusable:
            self.heard_at = time.monotonic()
        if is_reusable and len(self._idle) < _MAX_IDLE and not self._is_closed:
            self._idle.append((socket, self.heard_at))
        else:
            await socket.close()

    async def is_alive(self) -> bool:
        since = time.monotonic() - _RECENT_S
        if self.heard_at < since:
            await self.probe().wait(4 * self._timeout)
        return self.heard_at >= since

    def probe(self) -> Flag:
        """Starts a probe, unless one is running. The flag is set at its end."""
        if (probe := self._probe) is None:
            probe = self._probe = self._driver.flag()
            self._driver.spawn(self._ping(probe))
        return probe

    async def fail(self) -> None:
        """Records a failure. The idle connections may be broken, or have sessions that caused it."""
        self.failed_at = time.monotonic()
        with suppress(IndexError):
            while True:
                await self._idle.pop()[0].close()

    async def close(self) -> None:
        self._is_closed = True
        await self.fail()

    async def _socket(self) -> Socket:
        with suppress(IndexError):
            while True:
                socket, since = self._idle.pop()
                if time.monotonic() - since < _JUST_USED_S or await socket.is_quiet():
                    return socket
                await socket.close()
        return await self._driver.open(self._endpoint, self._timeout)

    async def _ping(self, probe: Flag) -> None:
        reply, link = SILENCE, None
        try:
            link = await self.connect()
            await link.send([["PING"]])
            reply = await link.socket.read(False, self._timeout)
        except RedisError as error:
            # A node that rejects a login, or has too many clients, still serves its connections.
            if isinstance(error, exceptions.AuthenticationError) or "max number of clients" in str(error):
                self.heard_at = time.monotonic()
        finally:
            if link:
                await link.release(reusable=reply is not SILENCE)
            if reply is SILENCE:
                self.failed_at = time.monotonic()
            self._probe = None
            probe.set()


class Link:
    """A connection that one caller has taken from a node."""

    def __init__(self, node: Node, socket: Socket, is_counted: bool) -> None:
        self.node, self.socket, self._is_counted = node, socket, is_counted

    async def send(self, commands: Sequence[Sequence[Any]]) -> None:
        await self.socket.send(commands, self.node.is_alive)

    async def read(self, *, binary: bool = False, timeout: float | None = None) -> Any:
        """Returns a reply or an error reply. `timeout` overrides the client's, and can be infinite."""
        left = limit = timeout or self.node.reply_timeout
        while (reply := await self.socket.read(binary, min(left, _PROBE_AFTER_S))) is SILENCE:
            left -= _PROBE_AFTER_S
            if left <= 0:
                raise ReplyTimeoutError(f"the node sent no reply for {limit} s")
            began = time.monotonic()
            if not await self.node.is_alive():
                # The reply may have arrived during the probe.
                if (reply := await self.socket.read(binary, _JUST_USED_S)) is not SILENCE:
                    break
                raise exceptions.TimeoutError("the node has stopped responding")
            left = max(left - (time.monotonic() - began), _JUST_USED_S)
        return reply

    async def release(self, *, reusable: bool) -> None:
        await self.node.take_back(self.socket, is_reusable=reusable, is_counted=self._is_counted)
