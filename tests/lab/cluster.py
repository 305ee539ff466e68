"""Nodes that a test can stop, restart and cut off one by one."""

import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any

from .machine import memory_directory, scratch
from .nodes import DEADLINE_MS, Node
from .processes import stdout_of
from .waiting import wait_for


class Cluster:
    """`stack` kills the nodes and deletes their data, which is below `parent`.

    The last initial member is the *victim*, and the others are the *majority*. Faults of the
    victim's links need `--allow-faults`, but no root.
    """

    def __init__(self, stack: ExitStack, parent: str | None = None, limit_s: float = 600) -> None:
        self.stack, self.limit_s = stack, limit_s
        self.directory = scratch(stack, parent)
        self.nodes: list[Node] = []

    def define(self, *options: str, **settings: Any) -> Node:
        """Adds a node without starting it. `settings` are fields of `Node`."""
        node = Node(self.directory / f"node-{len(self.nodes) + 1}", list(options), **settings)
        self.nodes.append(node)
        self.stack.callback(node.kill)
        return node

    def bootstrap(self) -> None:
        """Starts the defined nodes as a new cluster."""
        self._join_option = "--join=" + ",".join(node.peer_at for node in self.nodes)
        for node in self.nodes:
            node.options += [f"--bootstrap-expect={len(self.nodes)}", self._join_option]
            node.start()
        self.wait_until_ready()
        *self.majority, self.victim = self.nodes
        self.victim_id: int = self.victim.status()["node"]

    def join(self, options: str) -> Node:
        self.resume(node := self.define(self._join_option, *shlex.split(options), binary=self.victim.binary))
        return node

    def stop(self, node: Node) -> None:
        node.process.stop(self.limit_s)

    def resume(self, node: Node) -> None:
        node.start()
        self.wait_until_ready(node)

    def wait_for_all(self, what: str, condition: Callable[[dict[str, Any]], object], *nodes: Node) -> None:
        """Waits for a condition on the status of these nodes, or of all."""
        wait_for(what, lambda: all(condition(node.status()) for node in nodes or self.nodes), self.limit_s)

    def wait_until_ready(self, *nodes: Node) -> None:
        self.wait_for_all("the nodes to be ready", lambda status: status["ready"], *nodes)

    def wait_for_protocol(self, version: int, *nodes: Node) -> None:
        """A new cluster can be ready before it has switched to its peer protocol."""
        self.wait_for_all(f"protocol {version}", lambda status: status["ready"] and status["protocol"] == version, *nodes)

    def wait_for_newest_protocol(self) -> None:
        self.wait_for_all("the newest protocol", lambda status: all(it["newest_protocol"] == status["protocol"] for it in status["nodes"]))

    def wait_for_balance(self) -> None:
        """Waits until no leadership will move any more, in a cluster that has all its initial members and no others.

        Equal numbers of leaders would not show that: they omit the metadata group, and two nodes may still swap shards.
        """

        def is_balanced(status: dict[str, Any]) -> bool:
            return all(group["leader"] == group["replicas"][0] for group in (*status["shards"], status["directory_placement"]))

        self.wait_for_all("balanced leaders", is_balanced)

    def wait_for_replicas(self) -> None:
        """Waits until all replicas have applied what any has now."""
        goals = dict(sorted(pair for node in self.nodes for pair in node.applied().items()))

        def have_caught_up() -> bool:
            return all(index >= goals[shard] for node in self.nodes for shard, index in node.applied().items())

        wait_for("all replicas to catch up", have_caught_up, self.limit_s)

    def converge(self) -> None:
        """Waits until no write is unresolved, and all nodes have applied all entries."""
        self.wait_for_all("all writes to be resolved", lambda status: status["ready"] and not status["undecided"])
        self.wait_for_replicas()

    def isolate(self) -> None:
        """Cuts the victim off, even beyond its restart. Returns at once."""
        stdout_of(self.victim.cli("fault", "isolate", self.victim_id, "--deadline", DEADLINE_MS))

    def delay(self, round_trip_ms: int) -> None:
        """Slows the victim's links until `heal`."""
        for node in self.majority:
            self.victim.run(["QUARTET", "FAULT", "DELAY", round_trip_ms // 2, self.victim_id, node.status()["node"]])

    def heal(self) -> None:
        stdout_of(self.victim.cli("fault", "heal", "--deadline", DEADLINE_MS))

    def wait_for_failover(self) -> None:
        lost = (None, self.victim_id)
        self.wait_for_all("the failover", lambda status: all(it["leader"] not in lost for it in status["shards"]), *self.majority)

    def restart_victim(self) -> None:
        self.victim.kill()
        self.victim.start()
        wait_for("the restart", self.victim.status, self.limit_s)


@contextmanager
def start_cluster(options: Sequence[str], on_disk: bool = False, **settings: Any) -> Iterator[Cluster]:
    """Starts a node on loopback for each line of options, with faults allowed."""
    with ExitStack() as stack:
        cluster = Cluster(stack, None if on_disk else memory_directory())
        for line in options:
            cluster.define("--allow-faults", *shlex.split(line), **settings)
        cluster.bootstrap()
        cluster.wait_for_newest_protocol()
        yield cluster
