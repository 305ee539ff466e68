# Node 3 accepts a write while it is isolated. Meanwhile its replica moves to node 4.
# Failure: the write is dropped together with the replica.
nodes 4 replicas=3
1: SET k v
isolate 3
3: INCR@causal n
move 3 to 4
run 3s
where k
pending
heal
run 3s
pending
where k
1: GET n
3: INCR@causal n
run 1s
1: GET n
equal
---
1: SET k v → OK
3: INCR@causal n → 1 (tentative)
4 is assigned a replica
4 has rebuilt its replica
k is in shard 0, at 1 2 4
3 holds 1 unresolved
3 has no replica any more
nothing is unresolved
k is in shard 0, at 1 2 4
1: GET n → "1"
3: INCR@causal n → 2 (tentative)
1: GET n → "2"
all replicas are equal
