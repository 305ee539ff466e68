# With ACKS 2, node 2 also has the write, but cannot submit it. Meanwhile the origin loses its disk
# and is rebuilt. The old origin is closed only when no node holds its writes.
# Failure: it is closed at once, and a write that two nodes had is rejected when it arrives.
nodes 3
hold replicate-tentative to 1
hold propose-tentative
3: WITH k causal ACKS 2 DO SET k v
crash 3 power
disk 3 lose
rebuild 3
start 3
run 20s
log 1
2: GET@causal k
---
3: WITH k causal ACKS 2 DO SET k v → OK (tentative)
3 has rebuilt its replica
term 1: node 3 starts a new replica
2: GET@causal k → "v" (tentative)

deliver
run 20s
log 1
state k
pending
---
term 1: node 3 starts a new replica
term 1: n3:1 SET k v
term 1: n3 is closed
k at 1 2 3: "v"
nothing is unresolved
