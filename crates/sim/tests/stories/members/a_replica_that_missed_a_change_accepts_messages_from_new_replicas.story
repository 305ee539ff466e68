# Node 2 misses the entries that move a replica from node 3 to node 4. Then the leader crashes.
# Failure: nodes 2 and 4 are a majority but elect no leader, because node 4 is not in node 2's
# configuration.
nodes 4 replicas=3
1: SET k v
hold append from 1 to 2
move 3 to 4
run 3s
where k
forget append from 1 to 2
crash 1 kill
run 3s
4: SET k w
---
1: SET k v → OK
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
k is in shard 0, at 1 2 4
4 leads in term 2
2 has installed a snapshot
4: SET k w → OK
