# Node 5 has no replica of the shard, so it forwards requests to nodes that do.
# Failure: it returns a value while it is isolated.
nodes 5 replicas=3
where k
5: SET k v
5: GET k
5: GET@sequential k
5: SET@causal k w
5: GET@causal k
run 200ms
5: GET@eventual k
isolate 5
5: GET@eventual k
---
k is in shard 0, at 1 2 3
5: SET k v → OK
5: GET k → "v"
5: GET@sequential k → "v"
5: SET@causal k w → OK (tentative)
5: GET@causal k → "w"
5: GET@eventual k → "w"
5: GET@eventual k → BEHIND
