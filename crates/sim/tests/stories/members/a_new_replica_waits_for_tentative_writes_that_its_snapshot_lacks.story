# Node 2 accepts a causal write that reaches no other node. Node 4 then gets a replica from a
# snapshot without that write, and the writer reads there.
# Failure: the read at node 4 returns "old".
nodes 4 replicas=3
ann@2: SET@causal k old
run 200ms
hold replicate-tentative from 2
hold propose-tentative from 2
ann@2: SET@causal k new
move 3 to 4
run 3s
ann@4: GET@causal k
deliver
run 500ms
ann@4: GET@causal k
---
ann@2: SET@causal k old → OK (tentative)
ann@2: SET@causal k new → OK (tentative)
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
ann@4: GET@causal k → "new" (tentative)
ann@4: GET@causal k → "new"
