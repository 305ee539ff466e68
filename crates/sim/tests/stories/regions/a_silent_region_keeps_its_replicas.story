# A region of two nodes is silent for longer than `replace-after`, and returns node by node.
# Failure: its replicas move to another region, or to the node that returns first.
nodes 4 shards=4 moves=on
region us 1
region eu 2
region ap 3 4
setting replace-after 4s
await settled
voters
---
the metadata group is at 1 2 3; shards: 4 at 1, 4 at 2, 2 at 3, 2 at 4

crash 3 power
crash 4 power
run 10s quietly
1: MSET a 1 b 2 c 3 d 4
start 3
run 3s quietly
start 4
run 2s quietly
mark
await settled
voters
at-most time=2s
equal
---
1: MSET a 1 b 2 c 3 d 4 → OK
the metadata group is at 1 2 3; shards: 4 at 1, 4 at 2, 2 at 3, 2 at 4
all replicas are equal
