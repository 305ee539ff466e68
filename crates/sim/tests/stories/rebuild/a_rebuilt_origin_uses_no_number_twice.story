# A node with a new data directory is a new origin of weak writes.
# Failure: its first INCR is mistaken for the earlier SET with the same number.
nodes 3
3: SET@causal k v
run 300ms
crash 3 kill
disk 3 lose
rebuild 3
start 3
run 20s
3: INCR@causal n
3: INCR@causal n
run 500ms
log 1
state n
equal
---
3: SET@causal k v → OK (tentative)
3 has rebuilt its replica
3: INCR@causal n → 1 (tentative)
3: INCR@causal n → 2 (tentative)
term 1: n3:1 SET k v
term 1: node 3 starts a new replica
term 1: n3 is closed
term 1: n3.2:1 INCRBY n 1
term 1: n3.2:2 INCRBY n 1
n at 1 2 3: "2"
all replicas are equal
