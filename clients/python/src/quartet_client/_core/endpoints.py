"""The settings for connections to one node, taken from the wrapped client."""

import math
from dataclasses import dataclass, replace
from typing import Any, Self

# These belong to the wrapped client's pool, and to its retries.
_OMITTED = ("cache", "cache_config", "connection_pool", "retry", "retry_on_error", "retry_on_timeout")
_DEFAULT_SOCKET_TIMEOUT_S = 5
# Shards remember a request ID for twice as long.
_MAX_TRANSFER_S = 300.0


@dataclass(frozen=True)
class Endpoint:
    connection_class: Any
    settings: dict[str, Any]
    max_connections: int

    @classmethod
    def like(cls, pool: Any) -> Self:
        """Copies a connection pool of redis-py, or a node of its asyncio cluster client."""
        settings = {name: value for name, value in pool.connection_kwargs.items() if name not in _OMITTED}
        return cls(pool.connection_class, settings, pool.max_connections)

    def at(self, host: str, port: int) -> Self:
        """The same for a node that a sentinel has named."""
        direct = (kind for kind in self.connection_class.__mro__ if not hasattr(kind, "connect_to"))
        settings = self.settings | {"host": host, "port": port}
        return replace(self, connection_class=next(direct), settings=settings)

    @property
    def reply_timeout(self) -> float:
        return self.settings.get("socket_timeout") or math.inf

    @property
    def transfer_timeout(self) -> float:
        """The same if a large value may be on its way. Only redis-py's default allows for that."""
        return _MAX_TRANSFER_S if self.reply_timeout == _DEFAULT_SOCKET_TIMEOUT_S else self.reply_timeout
