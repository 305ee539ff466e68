# A node is drained while the cluster has nothing else to do. A leader learns from the responses to
# its heartbeats that a majority has seen the removal committed.
# Failure: a group sleeps before the next heartbeat, so node 1 keeps its replica and is never ready.
nodes 4 replicas=3 moves=on idle=0
run 1s quietly
drain 1
await settled
await ready 1
voters
---
the metadata group is at 2 3 4; shards: 1 at 2, 1 at 3, 1 at 4
