# Node 3 reports twice that it holds no writes of the shard any more. One report is delayed until
# node 3 has a replica again.
# Failure: the late report removes node 3 from the listed origins, so it accepts no writes.
nodes 4 replicas=3
1: SET k v
move 3 to 4
run 1300ms
hold origin-leaving from 3
run 1s
held
overtake
run 1s
move 4 to 3
run 3s
deliver
run 1s
3: SET@causal k x
run 1s
log 1
---
1: SET k v → OK
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
3 to 1: origin-leaving
3 is assigned a replica
3 has rebuilt its replica
4 has no replica any more
3: SET@causal k x → OK (tentative)
term 1: SET k v
term 1: node 4 starts a new replica
term 1: n3 leaves the list
term 1: node 3 starts a new replica
term 1: n4 leaves the list
term 1: n3:1 SET k x
