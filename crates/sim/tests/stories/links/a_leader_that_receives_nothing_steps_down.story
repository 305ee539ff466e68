# Node 1 can send but not receive. Its followers still get heartbeats and would follow it forever,
# so it must step down by itself.
# Failure: node 1 remains the leader and no write succeeds.
nodes 3
cut 2 to 1
cut 3 to 1
run 3s
leaders
2: SET k v
heal
run 1s
equal
---
1 stops leading in term 1
2 leads in term 2
2 leads in term 2
2: SET k v → OK
all replicas are equal
