# The old leader's last write reaches one follower, whose acknowledgement is lost. That follower
# becomes the leader. It cannot determine whether the write was committed, so it keeps and commits
# it.
# Failure: node 2 drops an entry that may have been acknowledged.
nodes 3
hold append to 3
hold append-response to 1
1: SET k v [later]
run 20ms
log 2
log 3
crash 1 power
forget
run 2s
leaders
3: GET k
log 3
---
term 1: SET k v, uncommitted
an empty log
1 receives SET k v → the connection is lost
2 leads in term 2
2 leads in term 2
3: GET k → "v"
term 1: SET k v
