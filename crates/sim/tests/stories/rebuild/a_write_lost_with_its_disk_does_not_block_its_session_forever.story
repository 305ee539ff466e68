# Ann's write was only on node 3's disk, which is lost. Her session waits, because the write might
# still arrive. When the node is rebuilt, the log closes the old origin and the wait ends.
# Failure: Ann waits forever, or proceeds before that.
nodes 3
isolate 3
ann@3: SET@causal k v
crash 3 power
disk 3 lose
heal
run 1s
ann@1: SET other w
---
ann@3: SET@causal k v → OK (tentative)
ann@1: SET other w → NOQUORUM

rebuild 3
start 3
run 20s
log 1
ann@1: SET other w
ann@1: GET k
run 100ms
equal
---
3 has rebuilt its replica
term 1: node 3 starts a new replica
term 1: n3 is closed
ann@1: SET other w → OK
ann@1: GET k → nothing
all replicas are equal
