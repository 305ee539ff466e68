# The hypervisor pauses node 2 together with its clock, so a lease would seem to hold afterwards.
# Failure: node 2 returns "old".
nodes 3 lease=forced cores=2
1: SET k old
2: GET k
run 100ms
2: GET k [who]
clock 2 untrusted
run 200ms
2: GET k
run 100ms
2: GET k [who]
isolate 2
pause 2 400ms with clock
1: SET k new
2: WITH k linearizable DEADLINE 100 DO GET k
heal
clock 2 trusted
run 2s quietly
2: GET k
run 100ms
2: GET k [who]
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → "old"
2: GET k → "old" (from 1)
1: SET k new → OK
2: WITH k linearizable DEADLINE 100 DO GET k → NOQUORUM
2: GET k → "new"
2: GET k → "new" (from 2)
