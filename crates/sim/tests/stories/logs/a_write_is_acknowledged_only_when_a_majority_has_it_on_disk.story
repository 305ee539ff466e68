# The followers' disks are slow. All three nodes have the write in memory but only one has it on
# disk, so it is not committed.
# Failure: the write returns OK within these two seconds (a reply before the fsync).
nodes 3
disk 2 slow 10s
disk 3 slow 10s
1: WITH k linearizable DEADLINE 3000 DO SET k v [later]
run 2s
log 1
log 2
---
term 1: SET k v, uncommitted
an empty log

# Power fails. Node 1 still has the entry and may be elected, so the unacknowledged write may take
# effect, on all nodes alike.
crash all power
log 2
disk all usual
start all
run 2s
1: GET k
run 100ms
equal
---
1 receives WITH k linearizable DEADLINE 3000 DO SET k v → the connection is lost
an empty log
1 leads in term 2
1: GET k → "v"
all replicas are equal
