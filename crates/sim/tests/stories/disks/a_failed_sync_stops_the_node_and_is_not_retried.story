# After a failed fsync the disk's contents are unknown, and a retry may report success for dropped
# pages. So the node exits, and the others continue.
# Failure: node 2 keeps running.
nodes 3
disk 2 fails
1: SET k v
run 1s
2: GET k
leaders
---
1: SET k v → OK
2 exits: fsync failed
2: GET k → no connection
1 leads in term 1

disk 2 usual
start 2
run 1s
2: GET k
equal
---
2: GET k → "v"
all replicas are equal
