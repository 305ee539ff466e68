# Failure: a script that declares no keys ignores its node's weak writes because their shard is
# unavailable when it arrives, and overtakes them once the partition heals.
nodes 3
run 1s quietly
isolate 3
run 2s quietly
hold replicate-tentative from 3
3: SET@eventual n 5
run 100ms
3: EVAL "return redis.call('INCR', 'n')" 0 [later]
run 10ms
heal
run 300ms
deliver
run 500ms
---
3: SET@eventual n 5 → OK (tentative)
3 receives EVAL return redis.call('INCR', 'n') 0 → 6
