# Only the snapshot of shard 0 records which numbers node 3 has used for weak writes. Before that
# replica is rebuilt, the node accepts a write in shard 1.
# Failure: the write gets an old number, so node 1 takes it as resolved and returns nil to Ann.
nodes 3 shards=2 snapshot=100
3: INCR@eventual n
3: INCR@eventual n
3: INCR@eventual n
fill 1 keys=40 bytes=1000
fill 1 keys=40 bytes=1001
run 2s quietly
crash 3 kill
disk 3 flip snapshot-1
hold rebuild-wanted
start 3
run 2s
isolate 3
ann@3: SET@causal a v
ann@1: GET@causal a
heal
run 1s quietly
ann@1: GET@causal a
deliver rebuild-wanted
run 5s
ann@3: INCR@causal n
await resolved
ann@2: GET n
run 200ms quietly
equal
---
3: INCR@eventual n → 1 (tentative)
3: INCR@eventual n → 2 (tentative)
3: INCR@eventual n → 3 (tentative)
3 has a damaged replica shard 0
ann@3: SET@causal a v → OK (tentative)
ann@1: GET@causal a → BEHIND
ann@1: GET@causal a → "v"
3 has rebuilt its replica shard 0
ann@3: INCR@causal n → 4 (tentative)
ann@2: GET n → "4"
all replicas are equal
