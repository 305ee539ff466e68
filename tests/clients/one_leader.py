"""Cluster clients survive the failure of a node that leads every shard. The cluster has one shard."""

from redis.cluster import LoadBalancingStrategy, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

from tests.lab import Connection, attempt, wait_for

from .expect import same

LIMIT_S = 60


def slot_map(cluster):
    """The address of the leader, followed by those of its replicas."""

    def with_all_nodes():
        with Connection(cluster.resp(0)) as wire:
            [(_first, _last, *nodes)] = wire.do("CLUSTER", "SLOTS")
        return len(nodes) == 3 and [(host.decode(), port) for host, port, *_ in nodes]

    return wait_for("a slot map with all nodes", with_all_nodes, LIMIT_S)


def test_each_node_is_listed_once(cluster):
    same(sorted(slot_map(cluster)), sorted(cluster.addresses("resp")))


def test_a_client_that_reads_from_replicas_sees_its_writes(cluster):
    host, port = slot_map(cluster)[0]
    with RedisCluster(host=host, port=port, load_balancing_strategy=LoadBalancingStrategy.ROUND_ROBIN_REPLICAS) as client:
        same(len(client.get_replicas()), 2)
        before = client.dbsize()
        for number in range(10):
            client.set(f"replicas:{number}", number)
            same(client.get(f"replicas:{number}"), b"%d" % number)
        same(client.dbsize(), before + 10)


def test_clients_that_were_given_only_the_leader_find_its_successor(cluster):
    host, port = leader = slot_map(cluster)[0]
    pid = cluster.nodes[cluster.addresses("resp").index(leader)]["pid"]
    with RedisCluster(host=host, port=port) as client:
        client.set("python", "before")
        # The script connects with ioredis, kills the leader, and writes again.
        done = attempt("timeout", LIMIT_S, "node", "ioredis_one_leader.js", host, port, pid)
        same((done.returncode, done.stderr), (0, ""))
        found = wait_for("a reply", lambda: client.mget("python"), LIMIT_S, ignoring=(RedisError, RedisClusterException))
        same((found, client.get("node")), ([b"before"], b"after"))
