"""Replicas follow the fullness of nodes, and the shards of a node are spread over its workers."""

import json

from tests.lab import MIB, Cluster, eventually, wait_for

from .rig import fill, names, require, start

VALUE_BYTES = MIB // 16
QUIET_S = 3


def placement(cluster: Cluster) -> list[list[int]]:
    return [sorted(shard["replicas"]) for shard in cluster.nodes[0].status()["shards"]]


def settle(cluster: Cluster) -> None:
    """Waits until no node plans a move, for several rounds of reports."""

    def plans_a_move() -> bool:
        plans = (json.loads(node.run("QUARTET PLAN")) for node in cluster.nodes)
        return any(plan["now"] or plan["next"] for plan in plans)

    wait_for("the moves to end", lambda: not eventually(plans_a_move, QUIET_S, pause_s=0.2), cluster.limit_s)


def held_mib(cluster: Cluster) -> list[int]:
    return [round(node.status()["data_bytes"] / MIB) for node in cluster.nodes]


def failures(cluster: Cluster, database: int) -> int:
    """How many of 1,000 small writes fail."""
    return len(fill(cluster.nodes[0], database, names(1000, "small"), 100))


def new_nodes_relieve_full_ones() -> None:
    options = "--memory-limit=128m --cores=2"
    with start([options] * 3) as cluster:
        rejected = [len(fill(cluster.nodes[0], database, names(700), VALUE_BYTES)) for database in (1, 2, 3)]
        require(rejected[-1], f"three databases fill the nodes: {held_mib(cluster)} MiB")
        for _ in range(3):
            cluster.join(options)
        settle(cluster)
        settled, held = placement(cluster), held_mib(cluster)
        failed = [failures(cluster, database) for database in range(4)]
        require(not any(failed) and max(held) < 96, f"six nodes hold {held} MiB; failed writes in databases 0 to 3: {failed}")
        settle(cluster)
        moves = sum(node.log.read_text().count(" moves from node ") for node in cluster.nodes)
        require(placement(cluster) == settled, f"the placement stays the same after {moves} moves")
        shards = cluster.nodes[0].status()["shards"]
        print(f"  the leaders of the databases are nodes {[shards[at]['leader'] for at in (2, 4, 7)]}")


def one_database_fills_three_of_five_nodes() -> None:
    """Every shard needs one of those three, so only a sixth node frees the other shards."""
    options = "--memory-limit=64m --cores=4"
    with start([options] * 5) as cluster:
        first, before = cluster.nodes[0], placement(cluster)[2]
        require(fill(first, 1, names(1100), VALUE_BYTES), f"database 1 fills its nodes: {held_mib(cluster)} MiB")
        settle(cluster)
        require(placement(cluster)[2] == before, f"it stays where it is; {failures(cluster, 0)} of 1,000 writes to database 0 fail")
        advice = first.cli("doctor").stdout
        require("with database 1" in advice and "add nodes" not in advice, f"doctor names it:\n{advice}")
        cluster.join(options)
        settle(cluster)
        failed = failures(cluster, 0)
        require(failed < 50, f"with six nodes, only the writes to its shard fail: {failed} of 1,000")


def the_first_placement_survives_joins_and_restarts() -> None:
    # The second cluster has too few nodes for striped shards.
    for replicas, version, second_shard in ((3, 2, [4, 5, 6]), (4, 1, [2, 3, 4, 5])):
        options = f"--shards=6 --cores=1 --replicas={replicas}"
        with start([options] * 6) as cluster:
            versions = {path.read_bytes()[0] for path in cluster.directory.rglob("founding")}
            require(versions == {version} and placement(cluster)[1] == second_shard, f"version {versions}: {placement(cluster)}")
            require(not failures(cluster, 0), "writes succeed")
            joiner = cluster.join(options)
            settle(cluster)
            for node in cluster.nodes:
                node.kill()
                node.start()
            cluster.wait_until_ready()
            with joiner.connect(database=0) as connection:
                connection.require("MGET", *names(1000, "small"))
            cluster.converge()
            keys = sum(shard["local"]["keys"] for node in cluster.nodes for shard in node.status()["shards"] if shard["local"])
            require(keys == 1000 * replicas, f"after a join and a restart, the replicas have {keys} keys")


CASES = [new_nodes_relieve_full_ones, one_database_fills_three_of_five_nodes, the_first_placement_survives_joins_and_restarts]
