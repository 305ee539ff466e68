# The new node restarts while it receives its replicas.
# Wrong would be: a ready node 4 that votes in fewer than 16 shards.
nodes 3 spare=1 shards=16 moves=on
crash 3 power
await settled
remove 3
await settled
add 4
run 1s
crash 4 kill
start 4
await ready 4
voters
---
No answer from node 3, which affects 16 shards and the directory. Start it, replace it, or remove it with `quartet remove NODE --force`.
4 is to have a replica shard 0
4 is to have a replica shard 1
4 is to have a replica shard 2
4 is born again shard 0
4 is born again shard 1
4 is born again shard 2
the directory is at 1 2 4; shards: 16 at 1, 16 at 2, 16 at 4
