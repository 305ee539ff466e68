# Node 4 accepts a write while it is isolated, and its replica moves away. Node 2, whose clock is
# ahead, commits the write at a timestamp that node 1 has not seen.
# Failure: x is not older than k.
nodes 5 replicas=3 shards=2
where x k
lose announce heard to 1
lose watermark to 1
isolate 4
ann@4: SET@causal x 1
move 4 to 5 shard=1
run 3s
clock 2 ahead 490ms
heal
ann@4: SET k 2 [version]
bob@2: GET x [version]
---
x is in shard 1, at 2 3 4
k is in shard 0, at 1 2 3
ann@4: SET@causal x 1 → OK (tentative)
5 is assigned a replica shard 1
5 has rebuilt its replica shard 1
ann@4: SET k 2 → OK (version 1)
bob@2: GET x → "1" (version 2, older than version 1)
