# A session has seen a causal write from node 3. The write is resolved, but no watermark from node 3
# arrives, and node 3 is permanently removed. The other nodes must complete its last watermark.
# Failure: the last write also returns NOQUORUM.
nodes 4 replicas=3 shards=2 moves=on
where k x
lose announce watermark pending-watermark from 3
ann@3: SET@causal k 1
run 200ms
crash 3 kill
ann@2: SET x 1
remove 3
run 10s
ann@2: SET x 2
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 4
ann@3: SET@causal k 1 → OK (tentative)
ann@2: SET x 1 → NOQUORUM
4 is assigned a replica shard 0
1 is assigned a replica shard 1
1 has rebuilt its replica shard 1
4 has rebuilt its replica shard 0
ann@2: SET x 2 → OK
