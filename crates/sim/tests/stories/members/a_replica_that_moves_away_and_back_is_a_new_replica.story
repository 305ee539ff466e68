# The replica on node 2 moves away, and node 2 later gets a new one. The sequence numbers of its
# writes continue.
# Failure: a new write from node 2 is mistaken for one that was already resolved.
nodes 4 replicas=3
2: INCR@causal n
run 500ms
move 2 to 4
run 3s
2: INCR@causal n
move 4 to 2
run 3s
where n
crash 2 power
start 2
run 2s
2: INCR@causal n
run 500ms
1: GET n
equal
---
2: INCR@causal n → 1 (tentative)
4 is assigned a replica
4 has rebuilt its replica
2 has no replica any more
2: INCR@causal n → 2 (tentative)
2 is assigned a replica
2 has rebuilt its replica
4 has no replica any more
n is in shard 0, at 1 3 2
2: INCR@causal n → 3 (tentative)
1: GET n → "3"
all replicas are equal
