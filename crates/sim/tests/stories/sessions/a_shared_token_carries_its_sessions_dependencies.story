# Ann gives Bob her session token out of band. From then on his reads wait for her writes.
# Failure: Bob's second read also returns nothing.
nodes 3
hold replicate-tentative from 1 to 2
hold append to 2
ann@1: SET@causal k v
bob@2: GET@causal k
join bob ann
bob@2: GET@causal k [later]
run 100ms
deliver
run 50ms
---
ann@1: SET@causal k v → OK (tentative)
bob@2: GET@causal k → nothing
bob@2 receives GET@causal k → "v"
