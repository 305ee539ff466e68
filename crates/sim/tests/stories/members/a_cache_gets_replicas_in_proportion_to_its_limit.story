# A node with a third of the others' memory joins a cache, and then fills up.
# Failure: it counts as unlimited once it is full, and gets as many replicas as the others.
nodes 3 spare=1 shards=8 moves=on memory=600000 settle=1s
1: CONFIG SET maxmemory-policy allkeys-lru
add 4 memory=200000
await settled
voters
write 1 keys=1500 bytes=1kB window=10 deadline=5s
await settled
voters
---
1: CONFIG SET maxmemory-policy allkeys-lru → OK
the metadata group is at 1 2 3; shards: 7 at 1, 7 at 2, 8 at 3, 2 at 4
writes at 1: all OK
the metadata group is at 1 2 3; shards: 7 at 1, 7 at 2, 8 at 3, 2 at 4
