# Node 2, whose clock is 400 ms ahead, commits a weak write at a timestamp that node 1 has not seen.
# The session's next strong write waits for that and must get a later timestamp.
# Failure: x is not older than k.
nodes 3 shards=2 replicas=1
where x k
lose announce to 1
lose watermark to 1
clock 2 ahead 400ms
2: SET@causal x 1
2: SET k 2 [version]
bob@2: GET x [version]
---
x is in shard 1, at 2
k is in shard 0, at 1
2: SET@causal x 1 → OK (tentative)
2: SET k 2 → OK (version 1)
bob@2: GET x → "1" (version 2, older than version 1)
