# The holder has sent a receipt for a write, and loses that entry with its power. It is back before
# its lease has ended, and the write commits later.
# Failure: node 2 gets a lease without the entry.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
disk all slow 300ms
1.b: SET k new [later]
run 30ms
crash 2 power
disk 2 usual
hold append to 2
start 2
2: GET k [later]
run 400ms
2: GET k [who]
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2 receives GET k → "old"
1.b receives SET k new → OK
2: GET k → "new" (from 1)
