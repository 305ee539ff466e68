# The leader drops entries that node 3 lacks while it still counts that node as active.
# Failure: its offer is lost, and node 3 waits five seconds for the next.
nodes 3 snapshot=1000
crash 3 kill
fill 1 keys=200 bytes=1000
run 30ms
1: SET k v
run 1s
start 3
run 1s
equal
---
1: SET k v → OK
3 has installed a snapshot
all replicas are equal
