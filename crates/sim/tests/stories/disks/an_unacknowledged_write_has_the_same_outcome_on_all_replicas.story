# The client never receives a reply. The write may or may not take effect, but all replicas must
# agree.
# Failure: the replicas differ.
nodes 3
disk all slow 30ms
1: SET k v [later]
run 20ms
crash all power
disk all usual
start all
run 2s
1: GET k
run 100ms
state k
equal
---
1 receives SET k v → the connection is lost
1 leads in term 2
1: GET k → nothing
k at 1 2 3: nothing
all replicas are equal
