# The holder reads the clock and is paused. It then finds a read that is newer than that reading.
# Failure: node 2 returns "old".
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
isolate 2
pause 2 200ms after clock-read
1: SET k new
2: WITH k linearizable DEADLINE 100 DO GET k
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1: SET k new → OK
2: WITH k linearizable DEADLINE 100 DO GET k → NOQUORUM
