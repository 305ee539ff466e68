# The new node has too little memory for the replicas of its predecessor.
# Failure: the node is ready, or gets more than its limit.
nodes 3 spare=1 shards=4 moves=on
fill 1 keys=200 bytes=1000
crash 3 power
add 4 at=3 memory=150000
await ready 4
await settled
voters
---
4 is not ready
No node has room for a replica of 2 shards. Add a node, raise --memory-limit, or free disk space.
the metadata group is at 1 2 4; shards: 4 at 1, 4 at 2, 2 at 3, 2 at 4
