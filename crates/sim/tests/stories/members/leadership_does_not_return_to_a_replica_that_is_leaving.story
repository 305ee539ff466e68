# The replica of node 1, the preferred leader, moves to node 4. Node 1 transfers its leadership in
# the joint configuration. Slow disks keep its successor in that configuration for several ticks.
# After the move, node 2 is the preferred leader.
# Failure: the successor transfers the leadership back to node 1 to balance the leaders.
nodes 4 replicas=3 settle=100ms
1: SET k v
hold append from 1 to 4
move 1 to 4
run 2s
disk all slow 60ms
deliver
run 3s
where k
1: GET k
---
1: SET k v → OK
4 is assigned a replica
4 has rebuilt its replica
1 stops leading in term 1
3 leads in term 2
3 stops leading in term 2
2 leads in term 3
1 has no replica any more
k is in shard 0, at 2 3 4
1: GET k → "v"
