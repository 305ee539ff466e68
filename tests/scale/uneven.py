"""The second standard shape: five unequal nodes with four workers, and most of the data in database 1."""

from tests.lab import MIB, Node, words

from . import rig
from .rig import require

LIMITS_MIB = (96, 256, 128, 256, 192)
KEYS = {0: rig.names(500), 1: rig.names(4_500)}
VALUE_BYTES = 10_000
LEVELS = ("linearizable", "sequential", "causal", "eventual")


def count_at_each_level(node: Node) -> None:
    for database in KEYS:
        with node.connect(database) as connection:
            for level in LEVELS:
                connection.require(f"INCR@{level}", "count")


def rolling_restart() -> None:
    with rig.start([f"--cores=4 --memory-limit={limit}m" for limit in LIMITS_MIB]) as cluster:
        nodes = cluster.nodes
        errors = [error for database, keys in KEYS.items() for error in rig.fill(nodes[0], database, keys, VALUE_BYTES)]
        for at, node in enumerate(nodes):
            with rig.writing(nodes[at - 1], 1, KEYS[1], VALUE_BYTES, 50) as load:
                cluster.stop(node)
                count_at_each_level(nodes[at - 2])
                cluster.resume(node)
                cluster.converge()
            errors += load.errors
        require(not errors, f"{len(errors)} writes failed {errors[:1]}")
        for node, limit in zip(nodes, LIMITS_MIB, strict=True):
            for database, keys in KEYS.items():
                with node.connect(database) as connection:
                    count, listed = connection.pipeline([words("GET", "count"), words("KEYS", "key:*")])
                is_whole = int(count.data) == len(nodes) * len(LEVELS) and len(listed.items) == len(keys)
                require(is_whole, f"database {database} has {len(listed.items)} keys and {int(count.data)} increments")
            peak = node.process.memory_bytes("VmHWM") // MIB
            require(peak <= 128 + limit * 5 // 4, f"a node with a limit of {limit} MiB has used {peak}")


CASES = (rolling_restart,)
