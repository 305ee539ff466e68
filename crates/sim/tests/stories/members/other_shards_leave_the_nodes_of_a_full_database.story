# Database 1 fills three of six nodes. No key of the MSET is in its shard.
# Failure: other shards stay on those nodes and get OOM, or the moves do not end.
nodes 6 shards=8 moves=on memory=200000 settle=1s
1.fill: SELECT 1
fill-up 1
await settled
voters
1: MSET a 1 b 2 c 3 d 4 k 5
---
1.fill: SELECT 1 → OK
5 is assigned a replica shard 5
6 is assigned a replica shard 2
4 is assigned a replica shard 3
4 is assigned a replica shard 7
the metadata group is at 1 2 3 4 5; shards: 1 at 1, 1 at 2, 1 at 3, 7 at 4, 7 at 5, 7 at 6
1: MSET a 1 b 2 c 3 d 4 k 5 → OK
