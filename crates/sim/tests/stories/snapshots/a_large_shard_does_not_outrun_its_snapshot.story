# The writes during a transfer exceed the budget for absent members, but not the size of the shard.
# Failure: the leader drops them, and node 3 needs a second snapshot.
nodes 3 snapshot=10000
crash 3 kill
run 1s
fill 1 keys=200 bytes=10000
run 1s
hold snapshot-piece
start 3
run 500ms
fill 1 keys=100 bytes=10001
run 1s
deliver
run 3s
equal
---
3 has installed a snapshot
all replicas are equal
