# The second core of node 3 needs a snapshot of the shard, and receives only its leader's
# heartbeats. The first core lacks nothing.
# Failure: node 3 is ready without the data, and a rolling restart stops the next node.
nodes 3 cores=2 snapshot=20000
crash 3 kill
fill 1 keys=200 bytes=1000
fill 1 keys=200 bytes=1001
run 10s
lose snapshot-offer to 3
start 3
await ready 3
---
3 is not ready

forget snapshot-offer to 3
await ready 3
equal
---
all replicas are equal
