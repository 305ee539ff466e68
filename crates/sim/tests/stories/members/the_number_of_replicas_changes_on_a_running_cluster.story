# The replica count goes from three to five, and then to one.
# Failure: a key is lost, or five replicas do not tolerate two failures.
nodes 5 replicas=3 shards=5 moves=on
1: MSET a 1 b 2 c 3 d 4
setting replicas 5
await settled
voters
crash 4 power
crash 5 power
await settled
1: MGET a b c d
start 4
start 5
setting replicas 1
await settled
voters
1: MGET a b c d
---
1: MSET a 1 b 2 c 3 d 4 → OK
the metadata group is at 1 2 3 4 5; shards: 5 at 1, 5 at 2, 5 at 3, 5 at 4, 5 at 5
No reply from nodes 4, 5, which affects 5 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
1: MGET a b c d → ["1", "2", "3", "4"]
the metadata group is at 1 2 3 4 5; shards: 1 at 1, 1 at 2, 1 at 3, 1 at 4, 1 at 5
1: MGET a b c d → ["1", "2", "3", "4"]
