# Node 4 has little memory, and node 5 has less free disk space than the reserve.
# Failure: either gets a full share of replicas, or a write gets OOM.
nodes 3 spare=2 shards=8 moves=on settle=1s
fill 1 keys=400 bytes=1000
add 4 memory=200000
add 5 disk=100000000
await settled
voters
fill 4 keys=400 bytes=1000
---
No node has room for a replica of the metadata group. Add a node, raise --memory-limit, or free disk space.
the metadata group is at 1 2 3; shards: 7 at 1, 7 at 2, 8 at 3, 2 at 4
