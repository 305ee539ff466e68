# The leader's disk is slow. The write commits on the followers' disks, but the leader applies it
# only after its own fsync. Ann reads it at node 2 and then reads at the leader.
# Failure: she reads "new" and then "old".
nodes 3
1: SET k old
run 100ms
disk 1 slow 500ms
1: SET k new [later]
run 50ms
ann@2: GET@sequential k
ann@1: GET k [later]
1.b: GET k [later]
run 200ms
---
1: SET k old → OK
ann@2: GET@sequential k → "new"

run 500ms
---
1 receives SET k new → OK
ann@1 receives GET k → "new"
1.b receives GET k → "new"
