# A client writes another key of the shard after its batch, whose outcome the shard still lacks.
# Failure: a reader sees the second write without the first.
nodes 3 shards=3
run 1s
leaders
lose batch-outcome
2: MSET a 1 c 1
2: SET "{a}later" 1
3: MGET@sequential a "{a}later" [later]
run 30ms
forget batch-outcome
run 1s
---
1 leads shard 0 in term 1
2 leads shard 1 in term 1
3 leads shard 2 in term 1
2: MSET a 1 c 1 → OK
2: SET {a}later 1 → OK
3 receives MGET@sequential a {a}later → ["1", "1"]
