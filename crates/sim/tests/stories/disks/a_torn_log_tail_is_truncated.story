# Power fails while a large batch is being written, leaving every second sector. Node 2 has not
# acknowledged the batch.
# Failure: the node fails to start, or reads the torn batch as data.
nodes 3
1: SET k v
run 100ms
disk 2 slow 50ms
fill 1 keys=1 bytes=3000
crash 2 torn
log 2
---
1: SET k v → OK
its end is torn
term 1: SET k v

disk 2 usual
start 2
run 1s
log 2
equal
---
term 1: SET k v
term 1: MSET of 1 keys
all replicas are equal
