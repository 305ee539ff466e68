# A value is valid if the lease still held after the leader read it, however long the reply takes.
# So reads forwarded by other nodes need no quorum round either.
# Failure: node 2 returns NOQUORUM although the lease is valid.
nodes 3 lease=on
1: SET k v
1: GET k
lose heartbeat-response to 1
2: WITH k linearizable DEADLINE 150 DO GET k
1: GET k
---
1: SET k v → OK
1: GET k → "v"
2: WITH k linearizable DEADLINE 150 DO GET k → "v"
1: GET k → "v"
