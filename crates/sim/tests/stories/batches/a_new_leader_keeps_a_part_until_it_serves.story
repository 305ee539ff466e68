# The sequencer sends a part to a new leader whose first entry is not committed yet.
# Failure: the part is dropped, and the batch waits for a resend.
nodes 3 shards=3
run 1s
hold append-response to 2
elect 2 shard=2
run 20ms
1: WITH a linearizable DEADLINE 40 DO MSET a 1 b 1 [later]
run 20ms
deliver append-response to 2
run 200ms
---
3 stops leading shard 2 in term 1
2 leads shard 2 in term 2
1 receives WITH a linearizable DEADLINE 40 DO MSET a 1 b 1 → OK
