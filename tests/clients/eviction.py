"""A cache beside other data: its settings, events and statistics."""

import itertools
import subprocess

import redis

from tests.lab import DevCluster, quartet_binary

from .expect import holds, refused, same, wait_until


def test_a_cache_is_evicted_and_a_queue_and_a_lock_are_not(cluster: DevCluster) -> None:
    nodes = [redis.Redis(*cluster.resp(node), decode_responses=True) for node in range(3)]
    first, second, _ = nodes
    first.flushall()
    # CONFIG GET would return the default limit.
    defaults = {"maxmemory": "0", **first.config_get("maxmemory-p*", "notify-keyspace-events")}
    refused("memory value", first.config_set, "maxmemory-policy", "allkeys-lfu", "maxmemory", "lots")
    same(second.config_get("maxmemory-policy"), {"maxmemory-policy": "noeviction"})
    first.config_set("maxmemory-policy", "allkeys-lfu", "maxmemory-prefixes", "cache:", "maxmemory", "2mb", "notify-keyspace-events", "Ee")
    try:
        memory = second.info("memory")
        same((memory["maxmemory"], memory["maxmemory_policy"]), (2 << 20, "allkeys-lfu"))
        first.set("lock", "mine", ex=600)
        first.rpush("jobs", *range(100))
        with second.pubsub() as events:
            events.subscribe("__keyevent@0__:evicted")
            same(events.get_message(timeout=60)["type"], "subscribe")
            for key in range(300):
                nodes[key % 3].set(f"cache:{key}", "v" * 20_000)
            same(first.exists(events.get_message(timeout=60)["data"]), 0)
        same((first.get("lock"), first.llen("jobs")), ("mine", 100))
        holds(first.dbsize() < 120, "the data is within the limit")
        holds(sum(node.info("stats")["evicted_keys"] for node in nodes) > 100, "evictions are counted")

        markers = (f"{{lock}}{number}" for number in itertools.count())

        def uses_after(*command: str) -> int:
            first.execute_command(*command)
            # A worker reports uses to the shard with a delay, but in order.
            first.set(marker := next(markers), "")
            first.touch(marker)
            wait_until(lambda: bool(first.execute_command("OBJECT@eventual", "FREQ", marker)))
            return first.execute_command("OBJECT@eventual", "FREQ", "lock")

        uses = uses_after("PING")
        subprocess.run([quartet_binary(), "export", "--at", cluster.nodes[0]["resp"]], check=True, capture_output=True)
        same(uses_after("EXISTS", "lock"), uses)
        same(uses_after("GET", "lock"), uses + 1)
        first.client_no_touch("on")
        same(uses_after("GET", "lock"), uses + 1)
        same(uses_after("TOUCH", "lock"), uses + 2)
    finally:
        first.config_set(*(word for setting in defaults.items() for word in setting))
