# Failure: node 2 returns "old" after the SET has returned, or the SET waits for more than a lease
# and a tick.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
isolate 2
mark
1: SET k new [later]
run 50ms
2: GET k [who]
run 80ms
at-most time=130ms
2: WITH k linearizable DEADLINE 50 DO GET k
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → "old" (from 2)
1 receives SET k new → OK
2: WITH k linearizable DEADLINE 50 DO GET k → NOQUORUM
