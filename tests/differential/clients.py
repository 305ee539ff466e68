"""Pairs of connections, one to Redis and one to a Quartet node, with the same database and protocol."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from tests.lab import DEADLINE_MS, Connection, eventually

from .command import Context
from .servers import Servers

CONDITION_TIMEOUT_S = 30


@dataclass(frozen=True)
class Client:
    redis: Connection
    quartet: Connection
    context: Context

    @property
    def both(self) -> tuple[Connection, Connection]:
        return self.redis, self.quartet

    def in_mode(self, mode: str) -> "Client":
        return replace(self, context=replace(self.context, mode=mode))


class Clients:
    """The connections of one seed."""

    def __init__(self, servers: Servers, standalone: bool) -> None:
        self.servers = servers
        self.standalone = standalone
        self.opened: list[Connection] = []
        self.shared: dict[tuple[int, int, int], Client] = {}

    def open(self, node: int, database: int, protocol: int) -> Client:
        """A client that the caller may block, subscribe or disconnect."""
        address = (self.servers.standalone if self.standalone else self.servers.nodes)[node]
        context = Context("plain", node, database, protocol, self.standalone)
        client = Client(Connection(self.servers.redis), Connection(address), context)
        self.opened += client.both
        client.quartet.require("CONSISTENCY", "linearizable", "DEADLINE", DEADLINE_MS)
        for connection in client.both:
            connection.require("SELECT", database)
            if protocol == 3:
                connection.require("HELLO", 3)
        return client

    def get(self, node: int, database: int, protocol: int) -> Client:
        """A long-lived client, which the caller must leave idle."""
        key = (node, database, protocol)
        if key not in self.shared:
            self.shared[key] = self.open(*key)
        return self.shared[key]

    def control(self, node: int = 0, database: int = 0) -> Client:
        return self.get(node, database, 2)

    def blocked(self) -> tuple[int, int]:
        """The number of blocked clients in Redis and in all Quartet nodes."""
        nodes = [self.control(node).quartet for node in range(len(self.servers.nodes))]
        counts = [int(connection.info("clients", "blocked_clients")) for connection in (self.control().redis, *nodes)]
        return counts[0], sum(counts[1:])

    def disconnect(self, client: Client, ids: list[bytes], how: str) -> bool:
        """Returns whether both servers dropped the client. `ids` are from `ids_of`."""
        for connection in client.both:
            connection.end(how)
        controls = self.control(client.context.node).both
        gone = settles(lambda: not any(c.require("CLIENT", "LIST", "ID", i).data for c, i in zip(controls, ids, strict=True)))
        for connection in client.both:
            connection.close()
        return gone

    def close(self) -> None:
        for connection in self.opened:
            connection.close()


def ids_of(client: Client) -> list[bytes]:
    return [connection.require("CLIENT", "ID").data for connection in client.both]


def settles(condition: Callable[[], bool]) -> bool:
    return eventually(condition, CONDITION_TIMEOUT_S)
