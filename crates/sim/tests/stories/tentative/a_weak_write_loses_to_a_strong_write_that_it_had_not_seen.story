# Node 3 is isolated and accepts a weak write, while the majority commits a strong one. The strong
# write wins, and every replica's conflict log records that.
# Failure: the lock is overwritten by a client that had never seen it.
nodes 3
isolate 3
3: SET@causal lock mine
1: SET lock theirs
3: GET@causal lock
heal
run 1s
state lock
conflicts lock
equal
---
3: SET@causal lock mine → OK (tentative)
1: SET lock theirs → OK
3: GET@causal lock → "mine" (tentative)
lock at 1 2 3: "theirs"
at 1 2 3: n3:1 SET "mine" lost to a strong write that it had not seen
all replicas are equal
