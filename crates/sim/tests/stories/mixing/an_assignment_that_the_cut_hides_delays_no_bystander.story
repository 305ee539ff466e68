# Failure: causal writes wait for the cut to pass a strong write of their key, and hold up the other
# writes of their shard.
nodes 3 shards=2
link 3 rtt=150ms
3: GET@causal b
run 3s quietly
1: HSET b views 1
run 90ms
mark
3.a: HSET@causal b views 2 [later]
3.b: INCR@causal "{b}n"
at-most time=10ms
await resolved
1: HGET b views
---
3: GET@causal b → nothing
1: HSET b views 1 → 1
3.b: INCR@causal {b}n → 1 (tentative)
3.a receives HSET@causal b views 2 → 1 (tentative)
1: HGET b views → "2"
