# Ann writes at node 1 and reads at node 2, which lacks the write. Her token covers the write, so
# node 2 waits for it.
# Failure: her read returns nothing.
nodes 3
hold replicate-tentative from 1 to 2
hold append to 2
ann@1: SET@causal k v
ann@2: GET@causal k [later]
bob@2: GET@causal k
run 100ms
deliver
---
ann@1: SET@causal k v → OK (tentative)
bob@2: GET@causal k → nothing
ann@2 receives GET@causal k → "v"
