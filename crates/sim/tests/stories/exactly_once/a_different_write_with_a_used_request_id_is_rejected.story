# A request ID belongs to its first write: at any level and node, for any key of the shard, and for
# transactions and scripts too.
# Failure: a different write gets the first one's reply, and is never applied.
nodes 3
1: WITH order linearizable ID "shop:1" DO SET order pending
run 200ms
2: WITH order linearizable ID "shop:1" DO SET order paid
2: WITH order linearizable ID "shop:1" DO SET order pending EX 60
2: WITH other linearizable ID "shop:1" DO SET other pending
3: WITH order causal ID "shop:1" DO SET order paid
3: WITH order eventual ID "shop:1" DO MULTI 3 SET order pending
1: WITH order linearizable ID "shop:1" DO EVAL "redis.call('del', KEYS[1])" 1 order
1: WITH n linearizable ID "shop:2" DO MULTI 2 INCR n 3 EXPIRE n 60
1: WITH n linearizable ID "shop:2" DO MULTI 2 INCR n 3 EXPIRE n 90
1: WITH n linearizable ID "shop:3" DO EVAL "return redis.call('incrby', KEYS[1], ARGV[1])" 1 n 5
1: WITH n linearizable ID "shop:3" DO EVAL "return redis.call('incrby', KEYS[1], ARGV[1])" 1 n 7
1: MGET order other n
---
1: WITH order linearizable ID shop:1 DO SET order pending → OK
2: WITH order linearizable ID shop:1 DO SET order paid → REUSED
2: WITH order linearizable ID shop:1 DO SET order pending EX 60 → REUSED
2: WITH other linearizable ID shop:1 DO SET other pending → REUSED
3: WITH order causal ID shop:1 DO SET order paid → REUSED
3: WITH order eventual ID shop:1 DO MULTI 3 SET order pending → REUSED
1: WITH order linearizable ID shop:1 DO EVAL redis.call('del', KEYS[1]) 1 order → REUSED
1: WITH n linearizable ID shop:2 DO MULTI 2 INCR n 3 EXPIRE n 60 → [1, 1]
1: WITH n linearizable ID shop:2 DO MULTI 2 INCR n 3 EXPIRE n 90 → REUSED
1: WITH n linearizable ID shop:3 DO EVAL return redis.call('incrby', KEYS[1], ARGV[1]) 1 n 5 → 6
1: WITH n linearizable ID shop:3 DO EVAL return redis.call('incrby', KEYS[1], ARGV[1]) 1 n 7 → REUSED
1: MGET order other n → ["pending", nothing, "6"]

# The fingerprints are in the log.
crash all power
start all
await leaders
2: WITH order linearizable ID "shop:1" DO SET order paid
2: WITH order linearizable ID "shop:1" DO SET order pending
---
2: WITH order linearizable ID shop:1 DO SET order paid → REUSED
2: WITH order linearizable ID shop:1 DO SET order pending → OK
