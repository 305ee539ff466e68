# A replica is to move from node 3 to node 4, which is down. Then node 2 fails too. Nodes 1 and 3
# are still a majority, and the move completes when node 4 is back.
# Failure: node 4 becomes a voter while it is down, and the shard loses its quorum.
nodes 4 replicas=3
1: SET k v
crash 4 kill
move 3 to 4
run 2s
where k
crash 2 kill
1: SET k w
start 2
start 4
run 4s
where k
4: GET k
---
1: SET k v → OK
k is in shard 0, at 1 2 3
1: SET k w → OK
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
k is in shard 0, at 1 2 4
4: GET k → "w"
