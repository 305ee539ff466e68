# Within a shard, log order is timestamp order regardless of the leader's clock.
# Failure: a read returns "1" because the second write got an earlier timestamp.
nodes 3
ann@1: SET k 1
clock 1 back 400ms
bob@1: SET k 2
run 100ms
ann@3: GET@sequential k
bob@3: GET@sequential k
bob@2: GET@causal k
equal
---
ann@1: SET k 1 → OK
bob@1: SET k 2 → OK
ann@3: GET@sequential k → "2"
bob@3: GET@sequential k → "2"
bob@2: GET@causal k → "2"
all replicas are equal
