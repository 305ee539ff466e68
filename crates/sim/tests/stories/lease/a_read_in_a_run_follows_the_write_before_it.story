# The leader has its lease, and the reads are in one run with a write that is still in flight.
# Failure: the second GET returns "old".
nodes 3 lease=on
1: SET k old
1: GET k
1: GET k [later]
1: SET k new [later]
1: GET k [later]
run 100ms
---
1: SET k old → OK
1: GET k → "old"
1 receives GET k → "old"
1 receives SET k new → OK
1 receives GET k → "new"
