"""Chooses the node for each attempt, and avoids those that have failed."""

import math
import os
import time
from typing import Any

from redis import RedisError

from .driver import Driver
from .node import Link, Node
from .topology import topology_of

_AVOID_S = 5.0
_REFRESH_S = 1.0
_FORGET_S = 600.0


class Transport:
    def __init__(self, client: Any, driver: Driver, node_timeout: float) -> None:
        if not node_timeout > 0:
            raise ValueError("node_timeout must be a positive number of seconds")
        self.driver = driver
        self._topology = topology_of(client, driver, node_timeout)
        self._timeout = node_timeout
        self._nodes: dict[str, Node] = {}
        self._pid = os.getpid()
        self._next_refresh = -math.inf
        self._is_closed = False

    async def choose(self, key: Any = None) -> str:
        """Prefers the key's leader. Any node serves any key, so an outdated slot map costs one hop."""
        if self._is_closed:
            raise RedisError("the client is closed")
        if self._pid != os.getpid():
            self._pid, self._nodes, self._next_refresh = os.getpid(), {}, -math.inf
        if (preferred := self._topology.preferred(key)) is not None and self._works(preferred):
            return preferred
        return min(await self._topology.nodes(), key=self._rank)

    async def connect(self, name: str, *, is_counted: bool = False) -> Link:
        if (node := self._nodes.get(name)) is None:
            node = self._nodes.setdefault(
                name, Node(name, self._topology.endpoint(name), self.driver, self._timeout)
            )
        return await node.connect(is_counted=is_counted)

    async def avoid(self, name: str | None) -> None:
        """Directs the next requests to other nodes."""
        if name is not None and (node := self._nodes.get(name)):
            await node.fail()
        if time.monotonic() >= self._next_refresh:
            self._next_refresh = math.inf
            self.driver.spawn(self._refresh())

    async def sleep(self, seconds: float) -> None:
        await self.driver.flag().wait(seconds)

    async def close(self) -> None:
        """Closes the connections and the wrapped client."""
        self._is_closed = True
        for node in list(self._nodes.values()):
            await node.close()
        await self.driver.close()

    def _rank(self, name: str) -> tuple[float, bool, int]:
        failed_at = node.failed_at if (node := self._nodes.get(name)) else -math.inf
        # String hashes differ between processes, which spreads them over the nodes.
        return failed_at, self._topology.is_standby(name), hash(name)

    def _works(self, name: str) -> bool:
        """A node that has failed is used again once it has answered a probe, after a pause."""
        node = self._nodes.get(name)
        if node is None or node.heard_at >= node.failed_at + _AVOID_S:
            return True
        if time.monotonic() >= node.failed_at + _AVOID_S:
            node.probe()
        return False

    async def _refresh(self) -> None:
        try:
            await self._topology.refresh()
            members, long_ago = await self._topology.nodes(), time.monotonic() - _FORGET_S
            for node in list(self._nodes.values()):
                if node.name not in members and max(node.failed_at, node.heard_at) < long_ago:
                    await self._nodes.pop(node.name).close()
        except RedisError:
            pass
        finally:
            self._next_refresh = time.monotonic() + _REFRESH_S
