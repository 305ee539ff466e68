# The node that accepted Ann's write is isolated. No other node has the write, so none can serve her
# causal read. Bob's session does not depend on it.
# Failure: Ann's causal read returns nothing.
nodes 3
isolate 1
ann@1: SET@causal k v
ann@2: GET@causal k
bob@2: GET@causal k
ann@2: GET@eventual k
heal
run 1s
ann@2: GET@causal k
---
ann@1: SET@causal k v → OK (tentative)
ann@2: GET@causal k → BEHIND
bob@2: GET@causal k → nothing
ann@2: GET@eventual k → nothing
3 leads in term 2
1 stops leading in term 1
ann@2: GET@causal k → "v"
