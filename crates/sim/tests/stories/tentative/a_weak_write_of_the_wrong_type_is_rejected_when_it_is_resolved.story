# Node 3 pushes to a list, while the majority sets the key to a string. The push is rejected when it
# is resolved, and has no partial effect.
# Failure: the key is a list, or the replicas differ.
nodes 3
isolate 3
3: RPUSH@causal k a
1: SET k v
heal
run 1s
state k
conflicts k
equal
---
3: RPUSH@causal k a → 1 (tentative)
1: SET k v → OK
k at 1 2 3: "v"
at 1 2 3: n3:1 RPUSH "a" lost to the key's current value
all replicas are equal
