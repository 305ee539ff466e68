# Add wins: a removal affects only the adds that its origin had seen.
# Failure: "pear" is missing, or "apple" remains.
nodes 3
1: SADD basket pear apple
run 200ms
isolate 3
3: SREM@causal basket pear apple
1: SADD@causal basket pear
heal
run 1s
state basket
equal
---
1: SADD basket pear apple → 2
3: SREM@causal basket pear apple → 2 (tentative)
1: SADD@causal basket pear → 0 (tentative)
basket at 1 2 3: {"pear"}
all replicas are equal
