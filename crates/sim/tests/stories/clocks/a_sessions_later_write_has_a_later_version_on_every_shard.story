# Node 2's clock is 400 ms ahead, within the accepted offset, and node 1 receives no announcements.
# Ann writes at node 2 and then at node 1, which merges her session's time before it proposes.
# Failure: the second version is older than the first, which would reverse Ann's writes in the total
# order.
nodes 3 shards=2 replicas=1
where x k
lose announce to 1
clock 2 ahead 400ms
ann@2: SET x 1 [version]
ann@1: SET k 2 [version]
ann@1: SET k 3 [version]
---
x is in shard 1, at 2
k is in shard 0, at 1
ann@2: SET x 1 → OK (version 1)
ann@1: SET k 2 → OK (version 2)
ann@1: SET k 3 → OK (version 3)
