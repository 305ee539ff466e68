# The leader reads the clock and is paused. It then finds requests that are newer than that reading.
# Failure: it ends their leases too early, and commits a write that node 2 lacks.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
hold append from 1 to 2
pause 1 130ms after clock-read
run 130ms
lose leases-wanted
1: SET k new
2: GET k
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1: SET k new → OK
2: GET k → "new"
