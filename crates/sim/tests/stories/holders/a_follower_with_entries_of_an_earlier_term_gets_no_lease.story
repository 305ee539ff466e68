# The former leader has uncommitted entries at the indexes that its successor has committed.
# Failure: node 1 gets a lease, and returns "old".
nodes 3 lease=forced
1: SET k old
isolate 1
1.a: SET a 1 [later]
run 5ms
1.b: SET b 1 [later]
run 5ms
1.c: SET c 1 [later]
run 5ms
1.d: SET d 1 [later]
run 5ms
1.e: SET e 1 [later]
run 5ms
run 2s
2: SET k new
hold append to 1
hold forward-write from 1
heal
run 600ms
1: GET k
run 200ms
1: GET k [who]
---
1: SET k old → OK
3 leads in term 2
1 stops leading in term 1
1.a receives SET a 1 → UNKNOWN
1.b receives SET b 1 → UNKNOWN
1.c receives SET c 1 → UNKNOWN
1.d receives SET d 1 → UNKNOWN
1.e receives SET e 1 → UNKNOWN
2: SET k new → OK
1: GET k → "new"
1: GET k → "new" (from 3)
