# An idempotent INCR is applied. Node 3 receives it only through a snapshot and becomes the leader.
# The client retries with the same request ID.
# Failure: the counter is 2, because the snapshot lacked the dedup table.
nodes 3 snapshot=20000
crash 3 kill
1: WITH n linearizable ID "carol:1" DO INCR n
fill 1 keys=200 bytes=1000
fill 1 keys=200 bytes=1001
run 1s
start 3
run 2s
elect 3
leaders
3: WITH n linearizable ID "carol:1" DO INCR n
3: GET n
---
1: WITH n linearizable ID carol:1 DO INCR n → 1
3 has installed a snapshot
1 stops leading in term 1
3 leads in term 2
3 leads in term 2
3: WITH n linearizable ID carol:1 DO INCR n → 1
3: GET n → "1"
