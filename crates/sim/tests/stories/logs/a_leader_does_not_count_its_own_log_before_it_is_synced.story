# Two nodes are running. The follower acknowledges the entry before the leader's own fsync
# completes. One disk is not a quorum.
# Failure: the write returns OK while the leader's disk is still busy.
nodes 3
crash 3 kill
disk 1 slow 800ms
1: SET k v [later]
run 500ms
log 2
---
term 1: SET k v, uncommitted

run 1s
---
1 receives SET k v → OK
