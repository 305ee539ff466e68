# Databases 1, 2 and 3 fill three nodes, and three more join.
# Failure: only empty shards move, so that writes still get OOM, or the moves do not end.
nodes 3 spare=3 shards=16 moves=on memory=300000 settle=1s
1.fill: SELECT 1
fill 1 keys=90 bytes=1000
1.fill: SELECT 2
fill 1 keys=90 bytes=1000
1.fill: SELECT 3
fill-up 1
add 4
add 5
add 6
await settled
1: SELECT 1
1: SET k v
1: SELECT 2
1: SET k v
1: SELECT 3
1: SET k v
write 1 keys=100 bytes=10
---
1.fill: SELECT 1 → OK
1.fill: SELECT 2 → OK
1.fill: SELECT 3 → OK
1: SELECT 1 → OK
1: SET k v → OK
1: SELECT 2 → OK
1: SET k v → OK
1: SELECT 3 → OK
1: SET k v → OK
writes at 1: all OK
