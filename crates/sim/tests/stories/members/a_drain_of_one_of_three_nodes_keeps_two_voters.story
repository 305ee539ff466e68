# One of three nodes is drained, and no node can take over its replicas.
# Failure: a single voter remains, whose disk has the only copy of acknowledged writes.
nodes 3 shards=2 moves=on
drain 3
await settled
voters
1: SET k v
---
Fewer than 3 voters for 2 shards because of the drain of node 3. Add a node, or run `quartet drain NODE --undo`.
the metadata group is at 1 2; shards: 2 at 1, 2 at 2
1: SET k v → OK
