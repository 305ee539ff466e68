# A batch is committed, but the shard of `a` does not get the outcome and changes its leader.
# Failure: a later write is applied first, and the batch overwrites it.
nodes 3 shards=3
run 1s
leaders
lose batch-outcome
2: MSET a 1 c 1
elect 2 shard=2
run 50ms
2: APPEND a later [later]
run 50ms
forget batch-outcome
run 1s
3: GET a
---
1 leads shard 0 in term 1
2 leads shard 1 in term 1
3 leads shard 2 in term 1
2: MSET a 1 c 1 → OK
3 stops leading shard 2 in term 1
2 leads shard 2 in term 2
2 receives APPEND a later → 6
3: GET a → "1later"
