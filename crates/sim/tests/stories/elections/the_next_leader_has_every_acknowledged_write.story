# An acknowledged write is on the disks of a majority. The next leader is elected by a majority, so
# it has the write too.
# Failure: the new leader returns nothing, or a term has two leaders.
nodes 3
1: SET k v
crash 1 power
run 2s
leaders
2: GET k
3: GET k
---
1: SET k v → OK
3 leads in term 2
3 leads in term 2
2: GET k → "v"
3: GET k → "v"
