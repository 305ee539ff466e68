# The leader's disk fails during a write. The client loses its connection, so the outcome is
# unknown. The other nodes elect a leader, and all replicas end up equal.
# Failure: the write returns OK, or the node keeps running on the failed disk.
nodes 3
disk 1 fails
1: SET k v
run 2s
leaders
2: GET k
disk 1 usual
start 1
run 1s
equal
---
1: SET k v → the connection is lost
1 exits: fsync failed
2 leads in term 2
2 leads in term 2
2: GET k → "v"
all replicas are equal
