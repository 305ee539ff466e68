# The holder has a write, but its disk is slow, so it has not applied it. Its receipt lets the write
# commit at once.
# Failure: node 2 returns "old", the SET waits for its disk, or it forwards the other key too.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
disk 2 slow 200ms
mark
1: SET k new
at-most time=8ms
2: GET k [who]
2: GET other [who]
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1: SET k new → OK
2: GET k → "new" (from 1)
2: GET other → nothing (from 2)
