# Another node stalls while the new one receives its replicas.
# Failure: node 4 is ready but votes in fewer than 16 shards.
nodes 3 spare=1 shards=16 moves=on
crash 3 power
await settled
remove 3
await settled
add 4
run 1100ms
pause 2 1500ms
await ready 4
voters
---
No reply from node 3, which affects 16 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
4 is assigned a replica shard 0
4 is assigned a replica shard 1
4 is assigned a replica shard 2
4 has rebuilt its replica shard 0
4 has rebuilt its replica shard 1
4 has rebuilt its replica shard 2
the metadata group is at 1 2 4; shards: 16 at 1, 16 at 2, 16 at 4
