# The stamp of such a grant belongs to another monotonic clock.
# Failure: node 2 returns "old".
nodes 3 lease=forced
run 3s
1: SET k old
2: GET k
run 100ms
2: GET k [who]
hold leases-granted
run 50ms
crash 2 kill
start 2
overtake
lose leases-wanted
run 600ms
2: GET k
run 50ms
hold append to 2
1: SET k new
deliver leases-granted
run 5ms
2: GET k [who]
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → "old"
1: SET k new → OK
2: GET k → "new" (from 1)
