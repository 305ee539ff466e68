# Node 2's weak INCR is resolved, but node 2 does not learn that. Node 3 receives it only through a
# snapshot and becomes the leader. Then node 2 submits the write again.
# Failure: the counter is 2, because the snapshot lacked the marks of each origin's resolved writes.
nodes 5 replicas=5 snapshot=20000
crash 3 kill
2: INCR@causal n
lose append from 1 to 2
lose heartbeat from 1 to 2
run 50ms
4: GET n
isolate 2
pending
fill 1 keys=200 bytes=1000
fill 1 keys=200 bytes=1001
run 1s
start 3
run 3s
elect 3
leaders
---
2: INCR@causal n → 1 (tentative)
4: GET n → "1"
2 holds 1 unresolved
3 has installed a snapshot
1 stops leading in term 1
3 leads in term 2
3 leads in term 2

forget
hold append from 3 to 2
hold replicate-tentative from 2 to 3
heal
run 200ms
held
---
2 to 3: replicate-tentative
3 to 2: append

deliver replicate-tentative from 2 to 3
run 200ms
3: GET n
deliver
run 1s
3: GET n
pending
equal
---
3: GET n → "1"
2 has installed a snapshot
3: GET n → "1"
nothing is unresolved
all replicas are equal
