"""The I/O that the protocol logic needs. A driver provides it for one kind of redis-py client."""

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Protocol, TypeVar

from .command import Callbacks
from .endpoints import Endpoint

T = TypeVar("T")

SILENCE = object()
"""Stands for a reply that has not arrived yet."""


class Socket(Protocol):
    """A connection that has logged in. It never resends or reconnects."""

    async def send(self, commands: Sequence[Sequence[Any]], is_alive: Callable[[], Awaitable[bool]]) -> None:
        """While the node reads nothing, this waits as long as `is_alive`."""

    async def read(self, binary: bool, timeout: float) -> Any:
        """Returns a reply, an error reply, or `SILENCE`. A later call continues a partial reply."""

    async def is_quiet(self) -> bool:
        """Whether it is still open, and has no input."""

    async def close(self) -> None: ...


class Flag(Protocol):
    def set(self) -> None: ...

    async def wait(self, timeout: float) -> bool:
        """Returns whether the flag was set in time."""


class Semaphore(Protocol):
    async def acquire(self) -> object: ...

    def release(self) -> None: ...


class Driver(Protocol):
    async def open(self, endpoint: Endpoint, timeout: float) -> Socket:
        """`timeout` limits the wait for each step of the handshake."""

    async def cluster_nodes(self) -> list[str]:
        """The names of the nodes, if the wrapped client is a cluster client."""

    async def refresh_slots(self) -> None:
        """Reloads its slot map, if possible."""

    def callbacks(self) -> Callbacks:
        """The wrapped client's decoders."""

    def flag(self) -> Flag: ...

    def semaphore(self, count: int) -> Semaphore: ...

    def spawn(self, work: Coroutine[Any, Any, object]) -> None:
        """Runs a coroutine in the background."""

    async def shield(self, work: Coroutine[Any, Any, T]) -> T:
        """Runs a coroutine to its end, even if the caller is cancelled."""

    async def close(self) -> None:
        """Closes the wrapped client."""
