# While one shard of node 3 catches up, the other replaces more values than the node may keep. In
# its next outage, its shards stop at different times.
# Failure: stable reads have stayed off since then, so Ann gets BEHIND.
nodes 3 shards=2 memory=2000000 snapshot=1000000000
setting stable-reads on
1: MSET a 1 b 1
await stable-reads
isolate 3
run 1s quietly
fill 1 keys=60 bytes=10000
empty 1 keys=60
hold append from 2 to 3
heal
run 1s quietly
deliver append from 2 to 3
run 1s quietly
hold append from 2 to 3
2: SET a 2
1: SET b 2
run 50ms quietly
isolate 3
run 1s quietly
ann@3: GET@causal b
ann@3: INCR@causal a
ann@3: INCR@causal b
---
1: MSET a 1 b 1 → OK
2: SET a 2 → OK
1: SET b 2 → OK
ann@3: GET@causal b → "1"
ann@3: INCR@causal a → 2 (tentative)
ann@3: INCR@causal b → 2 (tentative)
