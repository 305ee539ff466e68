# Node 3 holds a write that it cannot submit, and its replica moves away. Meanwhile a key is
# deleted.
# Failure: the gc floor advances past the deletion, and the late write is superseded.
nodes 4 replicas=3
1: SET k v
hold propose-tentative from 3
hold replicate-tentative from 3
3: SET@causal a late
move 3 to 4
run 3s
1: SET@causal b x
run 300ms
1: DEL b
run 4s
overtake
run 2s
1: GET a
log 1
conflicts a
---
1: SET k v → OK
3: SET@causal a late → OK (tentative)
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
1: SET@causal b x → OK (tentative)
1: DEL b → 1
1: GET a → "late"
term 1: SET k v
term 1: node 4 starts a new replica
term 1: n1:1 SET b x
term 1: DEL b
term 1: n3:1 SET a late
term 1: n3 leaves the list
at 1 2 4: no conflicts
