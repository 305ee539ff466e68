# The leader removes node 3's replica and crashes before the others learn that the removal is
# committed. They need node 3's vote.
# Failure: node 3 drops its replica as soon as the cluster metadata changes, and no leader is ever
# elected.
nodes 4 replicas=3
1: SET k v
hold append from 1 to 2
move 3 to 4
run 750ms
hold append-response from 3 to 1
hold append-response from 4 to 1
run 60ms
hold append from 1 to 4
hold heartbeat from 1 to 4
deliver append-response from 3 to 1
deliver append-response from 4 to 1
run 900ms
crash 1 kill
forget
run 4s
4: SET k w
---
1: SET k v → OK
4 is assigned a replica
4 has rebuilt its replica
4 leads in term 2
2 has installed a snapshot
3 has no replica any more
4: SET k w → OK
