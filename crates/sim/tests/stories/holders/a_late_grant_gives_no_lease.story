# A lease counts from its request, so this one has ended before it arrives.
# Failure: node 2 returns "old".
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
hold leases-granted
run 50ms
isolate 2
1: SET k new
deliver
run 5ms
2: WITH k linearizable DEADLINE 50 DO GET k
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1: SET k new → OK
2: WITH k linearizable DEADLINE 50 DO GET k → NOQUORUM
