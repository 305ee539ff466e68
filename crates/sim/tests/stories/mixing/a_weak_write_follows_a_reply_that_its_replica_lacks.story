# Failure: a weak write loses to the previous write through its node, because the node is cut off
# before its replica has that write. The shard and the clients are on different workers.
nodes 3 shards=2 cores=2
run 1s quietly
hold append to 3
3: SET k a
3: SADD s x
3: SET a a
isolate 3
3.b: SET@eventual k b
3.c: SREM@causal s x
3.d: SET@causal a b
run 3s quietly
---
3: SET k a → OK
3: SADD s x → 1
3: SET a a → OK
3.b: SET@eventual k b → OK (tentative)
3.c: SREM@causal s x → 0 (tentative)
3.d: SET@causal a b → OK (tentative)

forget
heal
await resolved
1: MGET k a
1: SMEMBERS s
conflicts k
---
1: MGET k a → ["b", "b"]
1: SMEMBERS s → {}
at 1 2 3: no conflicts
