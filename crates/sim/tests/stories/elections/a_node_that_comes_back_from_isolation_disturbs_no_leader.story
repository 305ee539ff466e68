# Pre-vote: an isolated node does not start a new term unless it could win, so it returns in the
# term in which it left.
# Failure: the term increases and the leader is deposed needlessly.
nodes 3
1: SET k v
isolate 3
run 10s
heal
run 2s
leaders
3: GET k
---
1: SET k v → OK
1 leads in term 1
3: GET k → "v"
