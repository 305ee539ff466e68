# A shard's replica moves from node 1, the leader, to node 4.
# Failure: a write is lost or rejected, or node 1 keeps its replica.
nodes 4 replicas=3
where k
1: SET k v
1: SET@causal c w
move 1 to 4
run 3s
where k
1: GET k
4: GET k
4: SET k x
1: GET@causal c
1: GET k
equal
pending
---
k is in shard 0, at 1 2 3
1: SET k v → OK
1: SET@causal c w → OK (tentative)
4 is assigned a replica
4 has rebuilt its replica
1 stops leading in term 1
4 leads in term 2
1 has no replica any more
k is in shard 0, at 2 3 4
1: GET k → "v"
4: GET k → "v"
4: SET k x → OK
1: GET@causal c → "w"
1: GET k → "x"
all replicas are equal
nothing is unresolved
