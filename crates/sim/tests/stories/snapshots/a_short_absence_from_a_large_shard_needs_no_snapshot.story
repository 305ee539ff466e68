# Node 3 misses a tenth of the data, which is on one of four workers. The leader changes meanwhile.
# Failure: the log is limited by a constant or a worker's equal share, and node 3 gets a snapshot.
nodes 3 cores=4 snapshot=10000
fill 1 keys=200 bytes=10000
run 1s
crash 3 kill
run 1s
fill 1 keys=20 bytes=10001
elect 2
run 2s
mark
start 3
run 1s
equal
at-most bytes=300kB to=3
---
1 stops leading in term 1
2 leads in term 2
all replicas are equal
