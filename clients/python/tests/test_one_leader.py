"""A cluster with one shard, whose slot map lists two nodes as replicas."""

import os
import signal

import pytest
from redis import RedisCluster
from support import HOST, LIMIT_S, next_event, plain, until
from tests.lab import DevCluster

from quartet_client import Quartet
from quartet_client._core import transport

pytestmark = pytest.mark.slow


def test_a_watch_stays_at_the_leader_and_moves_to_a_replica_when_it_is_killed(key, monkeypatch):
    def leader_of_two_replicas():
        [(_first, _last, leader, *replicas)] = plain(ports[0]).execute_command("CLUSTER", "SLOTS")
        return len(replicas) == 2 and leader[1]

    def serves_watch(port):
        return any(each["name"] == key and each["cmd"] == "with" for each in plain(port).client_list())

    with DevCluster("--shards", 1) as cluster:
        ports = [port for _, port in cluster.addresses("resp")]
        leader = until(leader_of_two_replicas)
        # A hash of the address chooses among equal nodes. This one puts the leader last.
        monkeypatch.setattr(transport, "hash", lambda name: name.endswith(f":{leader}"), raising=False)
        with Quartet(RedisCluster(host=HOST, port=leader, client_name=key), retry_for=LIMIT_S) as db:
            watch = db.watch(key)
            next_event(watch, "ready")
            assert list(filter(serves_watch, ports)) == [leader]
            os.kill(cluster.nodes[ports.index(leader)]["pid"], signal.SIGKILL)
            db.set(key, "after")
            assert next_event(watch).value == b"after"
