# The chained partition of Omni-Paxos: nodes 1 and 3 cannot reach each other, and node 2 relays
# between them.
# Failure: node 3 starts one election after another, or falls behind.
nodes 3
cut 1 3
run 3s
leaders
3: SET k v
1: GET k
run 100ms
3: GET@eventual k
equal
---
1 leads in term 1
3: SET k v → OK
1: GET k → "v"
3: GET@eventual k → "v"
all replicas are equal
