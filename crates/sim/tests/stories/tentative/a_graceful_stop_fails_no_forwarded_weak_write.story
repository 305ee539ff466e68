# Nodes 4 and 5 have no replica, and forward their weak writes. The replicas stop one after another.
# Failure: a write is on its way to a replica that ends, and its outcome is unknown.
nodes 5 replicas=3 cores=2
link all rtt=160ms
run 3s quietly
load 4 level=eventual
run 50ms quietly
load 5 level=causal
run 1s quietly
stop 2
run 6s quietly
start 2
run 5s quietly
stop 3
run 6s quietly
start 3
run 5s quietly
stop 1
run 6s quietly
stop-load
---
writes at 4: all OK
writes at 5: all OK
