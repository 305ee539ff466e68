# A shard never gets the outcome of a batch. A write of another key queues behind one that is
# blocked by the lock.
# Failure: it waits for as long as the first write does.
nodes 3 shards=3
run 1s
leaders
lose batch-outcome
2: MSET a 1 c 1
3: WITH a linearizable DEADLINE 10000 DO INCR a [later]
3.b: WITH "{a}other" linearizable DEADLINE 2000 DO INCR "{a}other"
run 100ms
---
1 leads shard 0 in term 1
2 leads shard 1 in term 1
3 leads shard 2 in term 1
2: MSET a 1 c 1 → OK
3.b: WITH {a}other linearizable DEADLINE 2000 DO INCR {a}other → 1
