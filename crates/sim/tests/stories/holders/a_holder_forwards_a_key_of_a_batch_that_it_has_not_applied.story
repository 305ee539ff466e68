# The batch is acknowledged before the holder has applied its part, so the key is not locked there.
# Failure: node 2 returns nil after the MSET has returned.
nodes 3 shards=3 lease=forced
run 1s
where a
2: MGET a c
run 100ms
disk 2 slow 200ms
1: MSET a 1 c 1
2: GET a
2: MGET a c
---
a is in shard 2, at 3 1 2
2: MGET a c → [nothing, nothing]
1: MSET a 1 c 1 → OK
2: GET a → "1"
2: MGET a c → ["1", "1"]
