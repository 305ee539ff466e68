# A write is delayed on its way to the leader, but the read pipelined after it is not. The read must
# still be ordered after the write.
# Failure: the read returns nothing.
nodes 3
hold forward-write from 3 to 1
3: SET k v [later]
3: GET k [later]
run 100ms
deliver
run 50ms
---
3 receives SET k v → OK
3 receives GET k → "v"
