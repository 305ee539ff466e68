# The leader sees its connections to the holder close. It cannot tell that the holder is dead.
# Failure: the SET returns before the lease has ended.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
crash 2 kill
1: SET k new [later]
run 60ms
leaders
run 80ms
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1 leads in term 1
1 receives SET k new → OK
