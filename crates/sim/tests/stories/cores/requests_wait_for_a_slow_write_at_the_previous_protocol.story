# The leader of `a` applies a slow write, and then its followers do. The causal writes wait at
# another worker than their coordinator, and the other requests at the leader.
# Failure: a request with the default deadline fails, or the pipeline is reordered.
nodes 3 shards=3 cores=4 protocol=16 port=main
where a b
2: INCR "slow:4s:{a}" [later]
run 100ms
1.writer: SET b 1
1.writer: SET@causal a 1 [later]
1.writer: SET@causal a 2 [later]
1: INCR "{a}n" [later]
1.reader: GET "{a}none" [later]
run 12s
1.writer: GET a
---
a is in shard 2, at 3 1 2
b is in shard 0, at 1 2 3
1.writer: SET b 1 → OK
2 receives INCR slow:4s:{a} → 1
1 receives INCR {a}n → 1
1.reader receives GET {a}none → nothing
1.writer receives SET@causal a 1 → OK (tentative)
1.writer receives SET@causal a 2 → OK (tentative)
1.writer: GET a → "2"
