# The outcome of one batch arrives a second time, while the next batch holds its locks.
# Failure: a later write is applied before that batch, which overwrites it.
nodes 3 shards=3
run 1s
leaders
hold batch-outcome to 3
2: MSET a 0 c 0
overtake
run 300ms
lose batch-outcome
2: MSET a 1 c 1
deliver batch-outcome to 3
run 20ms
3: APPEND a later [later]
run 20ms
forget batch-outcome
run 1s
3: GET a
---
1 leads shard 0 in term 1
2 leads shard 1 in term 1
3 leads shard 2 in term 1
2: MSET a 0 c 0 → OK
2: MSET a 1 c 1 → OK
3 receives APPEND a later → 6
3: GET a → "1later"
