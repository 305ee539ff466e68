# The first read goes to the leader, and makes the follower ask for a lease. From then on it serves
# reads itself, and sees each write that was acknowledged elsewhere. It gives the lease up when its
# clients stop reading.
# Failure: node 2 returns "old" after the second SET, or does not serve the reads of a quiet key.
nodes 3 lease=forced
1: SET k old
2: GET k [who]
run 100ms
2: GET k [who]
3: SET k new
2: GET k
run 100ms
2: GET k [who]
2: WATCH k
2: UNWATCH
run 1500ms
2: GET k [who]
---
1: SET k old → OK
2: GET k → "old" (from 1)
2: GET k → "old" (from 2)
3: SET k new → OK
2: GET k → "new"
2: GET k → "new" (from 2)
2: WATCH k → OK
2: UNWATCH → OK
2: GET k → "new" (from 1)
