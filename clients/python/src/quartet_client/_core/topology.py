"""The nodes that a wrapped client may use: its one address, a cluster's nodes, or those of Sentinel."""

from contextlib import suppress
from typing import Any, Protocol

from redis import RedisError, exceptions
from redis.cluster import REPLICA

from .driver import SILENCE, Driver
from .endpoints import Endpoint
from .replies import checked, fields, text


class Topology(Protocol):
    async def nodes(self) -> list[str]: ...

    def preferred(self, key: Any) -> str | None:
        """The node that should get a request, if it works. The key can be `None`."""

    def is_standby(self, node: str) -> bool:
        """Whether the slot map lists the node as a replica. It may be in a distant region."""

    def endpoint(self, node: str) -> Endpoint: ...

    async def refresh(self) -> None:
        """Reloads the list of nodes, if possible."""


def topology_of(client: Any, driver: Driver, timeout: float) -> Topology:
    if hasattr(client, "nodes_manager"):
        return _Cluster(client, driver)
    if hasattr(client.connection_pool, "sentinel_manager"):
        return _Sentinels(client.connection_pool, driver, timeout)
    return _OneAddress(client)


class _OneAddress:
    def __init__(self, client: Any) -> None:
        self._client = client

    async def nodes(self) -> list[str]:
        return [""]

    def preferred(self, key: Any) -> str | None:
        return ""

    def is_standby(self, node: str) -> bool:
        return False

    def endpoint(self, node: str) -> Endpoint:
        return Endpoint.like(self._client.connection_pool)

    async def refresh(self) -> None:
        pass


class _Cluster:
    def __init__(self, client: Any, driver: Driver) -> None:
        self._client, self._driver = client, driver

    async def nodes(self) -> list[str]:
        return await self._driver.cluster_nodes()

    def preferred(self, key: Any) -> str | None:
        replicas = (
            None if key is None else self._client.nodes_manager.slots_cache.get(self._client.keyslot(key))
        )
        return replicas[0].name if replicas else None

    def is_standby(self, node: str) -> bool:
        found = self._client.get_node(node_name=node)
        return found is not None and found.server_type == REPLICA

    def endpoint(self, node: str) -> Endpoint:
        found = self._client.get_node(node_name=node)
        if found is None:
            raise exceptions.ConnectionError(f"{node} has left the cluster")
        if hasattr(found, "connection_kwargs"):
            return Endpoint.like(found)
        return Endpoint.like(self._client.get_redis_connection(found).connection_pool)

    async def refresh(self) -> None:
        await self._driver.refresh_slots()


class _Sentinels:
    """Any node serves any key, so the nodes that Sentinel calls replicas stand in for the master."""

    def __init__(self, pool: Any, driver: Driver, timeout: float) -> None:
        self._pool, self._driver, self._timeout = pool, driver, timeout
        self._sentinels = [Endpoint.like(each.connection_pool) for each in pool.sentinel_manager.sentinels]
        self._nodes: list[str] = []

    async def nodes(self) -> list[str]:
        if not self._nodes:
            await self._discover()
        return self._nodes

    def preferred(self, key: Any) -> str | None:
        return self._nodes[0] if self._nodes and self._pool.is_master else None

    def is_standby(self, node: str) -> bool:
        return False

    def endpoint(self, node: str) -> Endpoint:
        host, _, port = node.rpartition(":")
        return Endpoint.like(self._pool).at(host, int(port))

    async def refresh(self) -> None:
        with suppress(RedisError):
            await self._discover()

    async def _discover(self) -> None:
        failure: RedisError = exceptions.ConnectionError("no sentinel is configured")
        for sentinel in list(self._sentinels):
            try:
                self._nodes = await self._ask(sentinel)
                return
            except RedisError as error:
                failure = error
                self._sentinels = [*(each for each in self._sentinels if each is not sentinel), sentinel]
        raise failure

    async def _ask(self, sentinel: Endpoint) -> list[str]:
        """Returns the master, then the other nodes."""

        async def is_alive() -> bool:
            return False

        name, socket = self._pool.service_name, await self._driver.open(sentinel, self._timeout)
        try:
            await socket.send(
                [["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name], ["SENTINEL", "REPLICAS", name]], is_alive
            )
            master = checked(await socket.read(False, self._timeout))
            replicas = SILENCE if master is SILENCE else await socket.read(False, self._timeout)
        finally:
            await socket.close()
        if not master or replicas is SILENCE:
            raise exceptions.ConnectionError(f"no sentinel names a master for {name!r}")
        others = [] if isinstance(replicas, RedisError) else map(fields, replicas)
        forced = getattr(self._pool.sentinel_manager, "_force_master_ip", None)
        addresses = [master, *((each["ip"], each["port"]) for each in others)]
        return [f"{forced or text(host)}:{text(port)}" for host, port in addresses]
