# The constrained election of Omni-Paxos: only node 2 reaches nodes 3, 4 and 5, the old leader is
# isolated, and node 2 lacks the newest write, so it cannot win. Raft alone would elect no leader,
# because each other node reaches only one voter. Relaying through node 2 lets one of them win.
# Failure: no leader is elected.
nodes 5 replicas=5
lose append to 2
1: SET k v
isolate 1
split 3 from 4 5
split 4 from 5
forget
run 2s
leaders
3: SET k w
2: GET k
heal
run 2s
1: GET k
equal
---
1: SET k v → OK
3 leads in term 2
1 stops leading in term 1
3 leads in term 2
3: SET k w → OK
2: GET k → "w"
1: GET k → "w"
all replicas are equal
