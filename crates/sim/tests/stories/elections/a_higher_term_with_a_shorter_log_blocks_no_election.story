# Node 3 has started a higher term alone, and its log lacks the newest write. Node 2 has the write
# and an older term. Each would reject the other's pre-votes forever, unless node 2 adopts the
# higher term from a pre-vote rejection.
# Failure: no leader is elected.
nodes 3
hold append to 3
1: SET k v
lose request-vote from 3
elect 3
forget
crash 1 power
run 3s
leaders
2: GET k
log 3
---
1: SET k v → OK
2 leads in term 3
2 leads in term 3
2: GET k → "v"
term 1: SET k v
