# The holder's clock is behind.
# Failure: node 2 returns the value after its leader would have removed it.
nodes 3 lease=forced
clock 2 back 200ms
run 100ms
lose announce to 2
1: SET k old PX 300
2: GET k
run 100ms
2: GET k [who]
hold append to 2
run 210ms
2: GET k [who]
---
1: SET k old PX 300 → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → nothing (from 1)
