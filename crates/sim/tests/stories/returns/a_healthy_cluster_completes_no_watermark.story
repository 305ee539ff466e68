# Node 1 has only some of the shards that node 3 writes, and the links are long.
# Failure: a node asks a leader how far the writes are resolved, just before their origin does.
nodes 5 shards=5 cores=2
link all rtt=200ms
run 4s quietly
hold resolved-wanted
load 3 level=eventual
write 3 keys=100 bytes=1kB level=eventual
run 2s quietly
stop-load
await resolved
held
---
writes at 3: all OK
writes at 3: all OK
nothing is held
