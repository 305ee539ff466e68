# Node 3 has acknowledged a write, which waits only for the leader's own disk. Node 2 lacks it.
# Failure: node 2 gets a lease, and returns "old" after the SET has returned.
nodes 3 lease=forced
1: SET k old
run 100ms
hold append from 1 to 2
disk 1 slow 200ms
1.b: SET k new [later]
run 10ms
2: GET k
run 200ms
2: GET k [who]
---
1: SET k old → OK
2: GET k → "old"
1.b receives SET k new → OK
2: GET k → "new" (from 1)
