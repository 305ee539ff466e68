# Node 3 lacks the write and campaigns in a newer term. No node that has the write votes for it.
# Failure: node 3 becomes the leader, and the acknowledged write is lost.
nodes 3
hold append to 3
1: SET k v
log 3
---
1: SET k v → OK
an empty log

elect 3
run 2s
leaders
3: GET k
log 3
---
1 stops leading in term 1
1 leads in term 3
1 leads in term 3
3: GET k → "v"
an empty log
