# The holder has looked at uncommitted entries. A new leader puts a write of k at one of their
# indexes, and the holder's disk is too slow to apply it at once.
# Failure: node 2 returns "old".
nodes 5 replicas=5 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
split 1 2 from 3 4 5
1.a: SET a 1 [later]
run 4ms
1.b: SET b 1 [later]
run 4ms
1.c: SET c 1 [later]
run 4ms
1.d: SET d 1 [later]
run 4ms
1.e: SET e 1 [later]
run 4ms
1.f: SET f 1 [later]
run 4ms
2: GET k [who]
crash 1 kill
run 450ms
heal
run 100ms
2: GET k
run 100ms
2: GET k [who]
disk 2 slow 200ms
3: SET k new
2: GET k
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → "old" (from 2)
1.a receives SET a 1 → the connection is lost
1.b receives SET b 1 → the connection is lost
1.c receives SET c 1 → the connection is lost
1.d receives SET d 1 → the connection is lost
1.e receives SET e 1 → the connection is lost
1.f receives SET f 1 → the connection is lost
3 leads in term 2
2: GET k → "old"
2: GET k → "old" (from 2)
3: SET k new → OK
2: GET k → "new"
