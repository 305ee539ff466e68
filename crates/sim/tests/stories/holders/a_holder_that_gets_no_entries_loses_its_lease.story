# The holder's requests and their grants arrive, but no entries do.
# Failure: its lease is renewed, and the SET waits for longer than a lease and a tick.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
hold append from 1 to 2
mark
1: SET k new
at-most time=130ms
2: GET k [who]
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1: SET k new → OK
2: GET k → "new" (from 1)
