# Node 3 receives no heartbeats and sends pre-votes after every timeout. The others have a leader
# and reject them.
# Failure: the term increases.
nodes 3
cut 1 to 3
cut 2 to 3
run 5s
leaders
1: SET k v
heal
run 1s
leaders
equal
---
1 leads in term 1
1: SET k v → OK
1 leads in term 1
all replicas are equal
