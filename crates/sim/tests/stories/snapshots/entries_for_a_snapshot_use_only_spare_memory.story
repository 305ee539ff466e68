# The writes during a transfer exceed what the data leaves of the memory limit.
# Failure: they are rejected, or the leader keeps them all, so that one snapshot is enough.
nodes 3 snapshot=10000 memory=3000000
crash 3 kill
run 1s
fill 1 keys=200 bytes=10000
run 1s
hold snapshot-piece
start 3
run 500ms
fill 1 keys=150 bytes=10001
run 1s
deliver
run 3s
equal
---
3 has installed a snapshot
3 has installed a snapshot
all replicas are equal
