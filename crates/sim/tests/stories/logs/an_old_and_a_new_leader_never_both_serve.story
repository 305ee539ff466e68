# For a moment two nodes consider themselves the leader, in different terms. Only one reaches a
# majority.
# Failure: node 1 returns "v" or OK after node 2 has acknowledged a write.
nodes 3
1: SET k v
isolate 1
elect 2
leaders
2: SET k w
1: GET k [later]
1.b: SET k x [later]
run 50ms
leaders
run 2s
leaders
---
1: SET k v → OK
2 leads in term 2
1 leads in term 1; 2 leads in term 2
2: SET k w → OK
1 leads in term 1; 2 leads in term 2
1 stops leading in term 1
1.b receives SET k x → UNKNOWN
1 receives GET k → NOQUORUM
2 leads in term 2
