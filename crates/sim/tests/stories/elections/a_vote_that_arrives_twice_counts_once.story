# Two of five nodes are not a majority, even if one vote arrives twice.
# Failure: node 2 becomes the leader with only its own vote and that of node 3.
nodes 5 replicas=5
lose request-vote from 2 to 1
lose request-vote from 2 to 4
lose request-vote from 2 to 5
repeat request-vote-response from 3 to 2
repeat request-vote-response from 3 to 2
elect 2
run 100ms
leaders
forget
run 2s
leaders
5: SET k v
---
1 stops leading in term 1
no node leads
1 leads in term 3
1 leads in term 3
5: SET k v → OK
