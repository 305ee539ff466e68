# The process is killed, but the page cache keeps its unsynced writes. The node may have more writes
# than it acknowledged, never fewer.
# Failure: the node fails to start, or loses k.
nodes 1
1: SET k v
disk 1 slow 20ms
1: SET k w [later]
run 10ms
crash 1 kill
disk 1 usual
start 1
run 1s
1: GET k
---
1: SET k v → OK
1 receives SET k w → the connection is lost
1 leads in term 2
1: GET k → "w"
