# A weak write to shard 0 cannot be resolved, because it does not reach the leader. The session's
# next strong write, to shard 1, waits for it and is rejected at its deadline.
# Failure: the write of x returns OK while k is unresolved, so a sequential reader could see x
# without k.
nodes 3 shards=2
where k x
hold replicate-tentative
hold propose-tentative
3: SET@causal k 1
3: SET x 2
bob@2: GET x
deliver
run 200ms
3: SET x 2
carol@2: GET@sequential x
carol@2: GET@sequential k
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
3: SET@causal k 1 → OK (tentative)
3: SET x 2 → NOQUORUM
bob@2: GET x → nothing
3: SET x 2 → OK
carol@2: GET@sequential x → "2"
carol@2: GET@sequential k → "1"
