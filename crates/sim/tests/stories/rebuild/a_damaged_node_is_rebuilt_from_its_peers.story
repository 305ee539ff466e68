# A bit flips in node 2's WAL, and it fails to start. The operator empties its data directory with
# `quartet rebuild`. The node sends only rebuild requests until it receives a snapshot that names
# it.
# Failure: it participates before it is rebuilt, or never.
nodes 3
1: SET k v
1: INCR n
1: INCR n
run 100ms
crash 2 kill
disk 2 flip log
start 2
rebuild 2
start 2
run 20s
log 1
2: GET@eventual k [who]
2: INCR n
run 100ms
equal
---
1: SET k v → OK
1: INCR n → 1
1: INCR n → 2
2 does not start: the log is damaged: log-0-00000000000000000001
2 has rebuilt its replica
term 1: SET k v
term 1: INCRBY n 1
term 1: INCRBY n 1
term 1: node 2 starts a new replica
term 1: n2 is closed
2: GET@eventual k → "v" (from 2)
2: INCR n → 3
all replicas are equal
