# Of five nodes, first node 1 and then node 2 is an isolated leader with an unreplicated write. Both
# return to a cluster that has committed other entries at the same indexes.
# Failure: the logs differ, or one of them keeps a lost write.
nodes 5 replicas=5
1: SET k v
isolate 1
1: SET k lost-by-1 [later]
elect 2
leaders
isolate 2
2: SET k lost-by-2 [later]
run 10ms
log 1
log 2
---
1: SET k v → OK
2 leads in term 2
1 leads in term 1; 2 leads in term 2
term 1: SET k v
term 1: SET k lost-by-1, uncommitted
term 1: SET k v
term 2: SET k lost-by-2, uncommitted

run 2s
3: SET k w
---
3 leads in term 3
1 stops leading in term 1
2 stops leading in term 2
1 receives SET k lost-by-1 → UNKNOWN
2 receives SET k lost-by-2 → UNKNOWN
3: SET k w → OK

heal
run 1s
log 1
log 2
equal
---
term 1: SET k v
term 3: SET k w
term 3: a no-op in place of a write
term 3: a no-op in place of a write
term 1: SET k v
term 3: SET k w
term 3: a no-op in place of a write
term 3: a no-op in place of a write
all replicas are equal
