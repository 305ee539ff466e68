# Two of three nodes are down. The third never becomes the leader or commits anything, but still
# serves weaker reads.
# Failure: node 3 becomes the leader, or serves a linearizable request.
nodes 3
1: SET k v
crash 1 power
crash 2 power
run 5s
leaders
3: SET k w
3: GET k
3: GET@causal k
---
1: SET k v → OK
no node leads
3: SET k w → NOQUORUM
3: GET k → NOQUORUM
3: GET@causal k → "v"
