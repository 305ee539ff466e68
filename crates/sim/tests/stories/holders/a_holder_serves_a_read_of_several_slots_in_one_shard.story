# Failure: node 3 asks the leader, or returns an old value.
nodes 3 shards=1 lease=forced
run 1s
1: MSET a 1 b 1
3: MGET a b
run 200ms
3: MGET a b [who]
1: SET b 2
3: MGET a b
---
1: MSET a 1 b 1 → OK
3: MGET a b → ["1", "1"]
3: MGET a b → ["1", "1"] (from 3)
1: SET b 2 → OK
3: MGET a b → ["1", "2"]
