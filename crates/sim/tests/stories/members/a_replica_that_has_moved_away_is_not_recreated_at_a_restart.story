# A shard's replica moves from node 3 to node 4. Then node 3 restarts.
# Failure: node 3 recreates its initial replica, without its earlier votes.
nodes 4 replicas=3
1: SET k v
move 3 to 4
run 3s
crash 3 kill
start 3
run 2s
where k
3: GET k
1: SET k x
4: GET k
equal
---
1: SET k v → OK
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
k is in shard 0, at 1 2 4
3: GET k → "v"
1: SET k x → OK
4: GET k → "x"
all replicas are equal
