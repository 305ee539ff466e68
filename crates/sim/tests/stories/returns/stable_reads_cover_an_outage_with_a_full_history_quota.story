# The history quota of each shard holds fewer than a hundred deletions. One shard compacts some that
# are newer than the cut of node 3, just before an outage.
# Failure: Ann, who reads none of those keys, or Bob, who does, gets BEHIND.
nodes 3 shards=2 memory=2000000
setting stable-reads on
1: MSET a 1 b 1
fill 1 keys=300 bytes=1
run 1s quietly
hold append from 2 to 3
empty 1 keys=300
1: SET b 2
run 50ms quietly
isolate 3
run 1s quietly
ann@3: GET@causal b
ann@3: INCR@causal a
---
1: MSET a 1 b 1 → OK
1: SET b 2 → OK
ann@3: GET@causal b → "1"
ann@3: INCR@causal a → 2 (tentative)

# The cut also hides the deletions that were compacted.
bob@3: GET@causal "filling:0"
bob@3: GET@causal "filling:2"
bob@3: GET@causal a
---
bob@3: GET@causal filling:0 → "x"
bob@3: GET@causal filling:2 → "x"
bob@3: GET@causal a → "2" (tentative)

# The shards keep compacting while node 3 is away. After its return, it can go offline again.
fill 1 keys=300 bytes=1
empty 1 keys=300
deliver append from 2 to 3
heal
run 1s quietly
hold append from 2 to 3
1: DEL b
run 50ms quietly
isolate 3
run 1s quietly
bob@3: GET@causal "filling:0"
bob@3: GET@causal "filling:2"
bob@3: GET@causal b
bob@3: INCR@causal a
---
1: DEL b → 1
bob@3: GET@causal filling:0 → nothing
bob@3: GET@causal filling:2 → nothing
bob@3: GET@causal b → "2"
bob@3: INCR@causal a → 3 (tentative)
