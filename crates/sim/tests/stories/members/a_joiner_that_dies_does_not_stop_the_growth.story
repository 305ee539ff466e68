# One node grows to three. The third crashes while it receives its replicas, and a fourth joins.
# Failure: moves wait for node 3 until it counts as lost.
nodes 1 spare=3 replicas=3 shards=8 moves=on
1: SET k v
add 2
await settled
disk 3 slow 2s
add 3
await moves
crash 3 power
add 4
await ready 4
await settled
voters
---
1: SET k v → OK
the metadata group is at 1 2 4; shards: 8 at 1, 8 at 2, 8 at 4
