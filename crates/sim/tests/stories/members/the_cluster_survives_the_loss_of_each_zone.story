# Six nodes are in three zones. The first three, which form the initial metadata group, are in only
# two.
# Failure: a shard or the metadata group has no quorum while a zone is down.
nodes 3 spare=4 shards=4 moves=on
zone a 1 2
zone b 3
add 4
zone c 4
add 5
zone a 5
add 6
zone b 6
await settled
voters
1: MSET a 1 b 2 c 3 d 4
---
the metadata group is at 1 2 3 4 6; shards: 1 at 1, 2 at 2, 2 at 3, 4 at 4, 1 at 5, 2 at 6
1: MSET a 1 b 2 c 3 d 4 → OK

crash 4 power
await settled
setting replace-after 10m
1: MGET a b c d
start 4
await settled
---
No reply from node 4, which affects 4 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
1: MGET a b c d → ["1", "2", "3", "4"]

crash 3 power
crash 6 power
await settled
setting replace-after 20m
1: MGET a b c d
start 3
start 6
await settled
---
No reply from nodes 3, 6, which affects 4 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
1: MGET a b c d → ["1", "2", "3", "4"]

# Zone a is lost permanently. A node joins, and the others replace the lost replicas.
crash 1 power
crash 2 power
crash 5 power
add 7
zone c 7
setting replace-after 2s
await settled
await settled
voters
7: MGET a b c d
---
the metadata group is at 3 4 6; shards: 3 at 3, 3 at 4, 3 at 6, 3 at 7
7: MGET a b c d → ["1", "2", "3", "4"]
