"""Upstash's client for Python, unchanged. The arguments are the HTTP addresses of the nodes."""

import os
import sys

from upstash_redis import Redis

redis, other = (Redis(f"http://{node}/redis/db/{os.environ['DATABASE']}", "unused", allow_telemetry=False) for node in sys.argv[1:3])

assert redis.set("py:user", "Zoë", ex=1000) and other.get("py:user") == "Zoë"
assert redis.hset("py:cart", values={"apples": 2}) == 1 and other.hgetall("py:cart") == {"apples": "2"}
assert redis.zadd("py:rank", {"a": 1.5}) == 1 and other.zrange("py:rank", 0, -1, withscores=True) == [("a", 1.5)]
print("ok upstash-redis: data types")

assert redis.pipeline().set("py:a", 1).incr("py:a").mget("py:a", "py:b").exec() == [True, 2, ["2", None]]
assert other.multi().decr("py:a").incr("py:b").exec() == [1, 1]
assert redis.eval("return redis.call('INCRBY', KEYS[1], ARGV[1])", ["py:b"], ["4"]) == 5
print("ok upstash-redis: pipelines, transactions and scripts")
