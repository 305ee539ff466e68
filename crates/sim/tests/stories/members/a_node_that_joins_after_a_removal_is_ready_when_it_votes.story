# The lost node is removed first, and the new one has another address.
# Failure: there is a single voter in between, or no quorum when the next node fails.
nodes 3 spare=1 shards=8 moves=on
1: SET k v
crash 3 power
await settled
remove 3
await settled
voters
add 4
await ready 4
crash 1 power
await settled
4: GET k
voters
---
1: SET k v → OK
No reply from node 3, which affects 8 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
the metadata group is at 1 2; shards: 8 at 1, 8 at 2
No reply from node 1, which affects 8 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
4: GET k → "v"
the metadata group is at 1 2 4; shards: 8 at 1, 8 at 2, 8 at 4
