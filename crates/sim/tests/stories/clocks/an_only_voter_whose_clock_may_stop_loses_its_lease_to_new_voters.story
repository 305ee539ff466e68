# The first read gets node 1 a lease, because no other replica can be elected. The others become
# voters before that lease would end.
# Failure: the last read returns "old".
nodes 3 replicas=1 lease=on moves=on
clock 1 untrusted
1: SET k old
setting replicas 3
await moves
run 700ms quietly
1: GET k
voters
run 230ms quietly
voters
isolate 1
1: WITH k linearizable DEADLINE 20 DO GET k
---
1: SET k old → OK
1: GET k → "old"
the metadata group is at 1 2 3; shards: 1 at 1
the metadata group is at 1 2 3; shards: 1 at 1, 1 at 2, 1 at 3
1: WITH k linearizable DEADLINE 20 DO GET k → NOQUORUM
