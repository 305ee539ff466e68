# The cut of node 3 stands still while one of its shards catches up. In its next outage, its shards
# stop at different times.
# Failure: stable reads have stayed off since the stall, so Ann gets BEHIND.
nodes 3 shards=2
setting stable-reads on
1: MSET a 1 b 1
await stable-reads
isolate 3
run 1s quietly
ann@3: INCR@causal n
hold append from 2 to 3
load 1
heal
run 7s quietly
deliver append from 2 to 3
run 1s quietly
stop-load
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
ann@3: INCR@causal n → 1 (tentative)
writes at 1: all OK
2: SET a 2 → OK
1: SET b 2 → OK
ann@3: GET@causal b → "1"
ann@3: INCR@causal a → 2 (tentative)
ann@3: INCR@causal b → 2 (tentative)
