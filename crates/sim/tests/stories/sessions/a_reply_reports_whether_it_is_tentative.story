# A weak write is tentative until the log resolves it, and a read reports whether it shows such a
# write.
# Failure: a tentative reply is reported as committed.
nodes 3
1: SET@causal k v
1: GET@causal k
run 100ms
1: GET@causal k
1: GET k
---
1: SET@causal k v → OK (tentative)
1: GET@causal k → "v" (tentative)
1: GET@causal k → "v"
1: GET k → "v"
