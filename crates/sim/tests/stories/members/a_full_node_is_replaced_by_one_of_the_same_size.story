# All nodes hold slightly more than their memory limit.
# Failure: a replacement with the same limit does not get all replicas.
nodes 3 spare=1 shards=4 moves=on memory=100000
fill-up 1
run 100ms
crash 3 power
add 4 at=3
await ready 4
voters
---
the memory of 1 is full
the memory of 2 is full
the memory of 3 is full
the metadata group is at 1 2 4; shards: 4 at 1, 4 at 2, 4 at 4
