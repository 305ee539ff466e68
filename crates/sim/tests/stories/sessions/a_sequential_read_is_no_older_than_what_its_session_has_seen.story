# Node 3 lags. Ann's session includes her strong write. Bob's is empty, so he may read an older
# state.
# Failure: Ann reads nothing at node 3.
nodes 3
hold append to 3
ann@1: SET k v
bob@3: GET@sequential k
ann@3: GET@sequential k [later]
run 2s
deliver
run 100ms
ann@3: GET@sequential k
bob@3: GET@sequential k
---
ann@1: SET k v → OK
bob@3: GET@sequential k → nothing
ann@3 receives GET@sequential k → "v"
ann@3: GET@sequential k → "v"
bob@3: GET@sequential k → "v"
