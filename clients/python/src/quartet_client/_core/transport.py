"""The I/O that the protocol logic needs, and the choice of a node."""

import math
import time
from abc import ABC, abstractmethod
from collections.abc import Coroutine, Sequence
from typing import Any, Protocol

from .command import Callbacks

_AVOID_S = 5.0
UNLIMITED_CONNECTIONS = 2**31


class Link(Protocol):
    """A connection that one caller has taken from a pool. It never resends or reconnects."""

    async def send(self, commands: Sequence[Sequence[Any]]) -> None: ...

    async def read(self, *, binary: bool = False, timeout: float | None = None) -> Any:
        """Returns a reply or an error reply. `timeout` overrides the client's, and can be infinite."""

    async def release(self, *, reusable: bool) -> None: ...


class Flag(Protocol):
    def set(self) -> None: ...

    async def wait(self, timeout: float) -> bool:
        """Returns whether the flag was set in time."""


class Transport(ABC):
    """The nodes that a wrapped client knows."""

    def __init__(self) -> None:
        self._failed_at: dict[str, float] = {}
        self._refreshed_at = -math.inf

    async def choose(self, key: Any = None) -> str:
        """Prefers the key's leader. Any node serves any key, so an outdated slot map costs one hop."""
        nodes = await self.nodes()
        leader = None if key is None else self.leader(key)
        if leader and self._failed_at.get(leader, -math.inf) < time.monotonic() - _AVOID_S:
            return leader
        # String hashes differ between processes, which spreads them over the nodes.
        return min(nodes, key=lambda node: (self._failed_at.get(node, -math.inf), hash(node)))

    def avoid(self, node: str) -> None:
        """Directs the next requests to other nodes."""
        now = self._failed_at[node] = time.monotonic()
        if self._refreshed_at < now - _AVOID_S:
            self._refreshed_at = now
            self.spawn(self.refresh())

    async def sleep(self, seconds: float) -> None:
        await self.flag().wait(seconds)

    @abstractmethod
    async def nodes(self) -> list[str]: ...

    @abstractmethod
    def leader(self, key: Any) -> str | None: ...

    @abstractmethod
    async def refresh(self) -> None:
        """Reloads the slot map, if possible."""

    @abstractmethod
    async def connect(self, node: str, *, private: bool) -> Link:
        """A private connection has the wrapped client's settings, but is not from its pool."""

    @abstractmethod
    def callbacks(self) -> Callbacks:
        """The wrapped client's decoders."""

    @abstractmethod
    def flag(self) -> Flag: ...

    @abstractmethod
    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Runs a coroutine in the background."""

    @abstractmethod
    async def close(self) -> None:
        """Closes the private connections and the wrapped client."""
