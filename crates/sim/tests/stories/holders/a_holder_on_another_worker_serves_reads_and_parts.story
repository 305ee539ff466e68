# Clients connect to the first worker, and the second has shard 0.
# Failure: node 2 returns an old value, or does not serve the reads of quiet keys.
nodes 3 shards=2 cores=2 lease=forced
run 1s
where b
where a
1: MSET a 1 b 1
3: MGET a b
run 200ms
3: GET b [who]
3: MGET a b [who]
disk 3 slow 200ms
1: SET b 2
mark
3: MGET a b
at-most time=8ms
---
b is in shard 0, at 1 2 3
a is in shard 1, at 2 3 1
1: MSET a 1 b 1 → OK
3: MGET a b → ["1", "1"]
3: GET b → "1" (from 3)
3: MGET a b → ["1", "1"] (from 3)
1: SET b 2 → OK
3: MGET a b → ["1", "2"]
