# Node 1 cannot send to node 2, but can receive from it. Node 3 relays node 1's frames.
# Failure: node 2 loses its leader, or lags forever.
nodes 3
cut 1 to 2
run 3s
leaders
2: SET k v
2: GET k
run 100ms
equal
heal
run 1s
leaders
---
1 leads in term 1
2: SET k v → OK
2: GET k → "v"
all replicas are equal
1 leads in term 1
