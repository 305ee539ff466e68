# Node 3 accepts a write while it is isolated, and is removed by force. Node 4 replaces it.
# Failure: the shard waits forever for node 3's writes, so tombstones accumulate.
nodes 4 replicas=3 moves=on
1: SET k v
isolate 3
3: INCR@causal n
remove 3
run 10s
where n
1: INCR@causal n
run 1s
1: GET n
log 1
---
1: SET k v → OK
3: INCR@causal n → 1 (tentative)
4 is assigned a replica
4 has rebuilt its replica
n is in shard 0, at 1 2 4
1: INCR@causal n → 1 (tentative)
1: GET n → "1"
term 1: SET k v
term 1: node 4 starts a new replica
term 1: n3 is closed
term 1: n1:1 INCRBY n 1
