# The leader cannot confirm a read while both followers are busy, and drops it at its first deadline.
# Failure: the coordinator has backed off for so long that it never sends the read again.
nodes 3 port=main
1: SET "slow:7200ms" x [later]
run 7250ms
1.b: GET k [later]
run 12s
---
1 receives SET slow:7200ms x → OK
1.b receives GET k → nothing
