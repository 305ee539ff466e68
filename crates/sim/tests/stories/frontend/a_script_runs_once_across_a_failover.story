# Node 1 replicates a script, and dies before it can reply.
# Failure: the retry runs the script again, or does not get the first reply.
nodes 3
1: SET stock 10
hold to 1
1: WITH stock linearizable ID "shop:1" DO EVAL "return redis.call('DECRBY', KEYS[1], 3)" 1 stock [later]
run 10ms
crash 1
await leaders
2: WITH stock linearizable ID "shop:1" DO EVAL "return redis.call('DECRBY', KEYS[1], 3)" 1 stock
3: GET stock
---
1: SET stock 10 → OK
1 receives WITH stock linearizable ID shop:1 DO EVAL return redis.call('DECRBY', KEYS[1], 3) 1 stock → the connection is lost
2: WITH stock linearizable ID shop:1 DO EVAL return redis.call('DECRBY', KEYS[1], 3) 1 stock → 7
3: GET stock → "7"
