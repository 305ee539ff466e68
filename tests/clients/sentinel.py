"""Clients in Sentinel mode keep working when their node is killed, and their queues lose no job."""

import os
import signal
import subprocess

import redis
from redis.sentinel import Sentinel

from tests.lab import DevCluster, wait_for

from .expect import same

JOBS = 40
LIMIT_S = 90


def test_redis_py_and_ioredis_survive_the_loss_of_their_node(cluster: DevCluster) -> None:
    addresses = [node["standalone"] or node["resp"] for node in cluster.nodes]
    ports = [int(address.rpartition(":")[2]) for address in addresses]
    sentinel = Sentinel([("127.0.0.1", port) for port in ports])
    queue = sentinel.master_for("mymaster", db=1)
    same(sentinel.slave_for("mymaster").ping(), True)
    with subprocess.Popen(
        ["node", "ioredis_sentinel.js", str(JOBS), *addresses],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as ioredis:
        try:
            assert ioredis.stdout is not None
            same(ioredis.stdout.readline(), "halfway\n")
            for job in range(JOBS):
                if job == JOBS // 2:
                    _, port = sentinel.discover_master("mymaster")
                    os.kill(cluster.nodes[ports.index(port)]["pid"], signal.SIGKILL)
                push_and_take(queue, job)
            same(ioredis.communicate("continue\n", LIMIT_S)[0], "done\n")
        finally:
            ioredis.kill()
    for name in ("python", "node"):
        jobs = queue.lrange(f"{name}:waiting", 0, -1) + queue.lrange(f"{name}:taken", 0, -1)
        same({int(job) for job in jobs}, set(range(JOBS)))

    survivor = redis.Redis(*cluster.resp((ports.index(port) + 1) % 3))

    def failed_nodes() -> int:
        return sum(node["flags"].endswith(",fail") and not node["connected"] for node in survivor.cluster("NODES").values())

    wait_for("CLUSTER NODES to show the killed node as failed", lambda: failed_nodes() == 1, LIMIT_S)


def push_and_take(queue: redis.Redis, job: int) -> None:
    """Retries, as applications do while a failover is in progress."""

    def has_run() -> bool:
        queue.rpush("python:waiting", job)
        queue.blmove("python:waiting", "python:taken", LIMIT_S)
        return True

    wait_for("the failover", has_run, LIMIT_S, ignoring=(redis.RedisError,))
