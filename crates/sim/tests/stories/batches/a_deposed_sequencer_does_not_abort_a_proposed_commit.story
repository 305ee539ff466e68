# The followers of shard 0 have the commit entry, but the sequencer never hears so and steps down.
# Failure: it tells the shards to abort, and the client's acknowledged write is missing.
nodes 3 shards=3
run 1s
leaders
lose append append-response heartbeat heartbeat-response request-pre-vote-response to 1
2: WITH a linearizable DEADLINE 5000 DO MSET a 1 c 1 [later]
run 2s
forget
run 1s
3: MGET a c
---
1 leads shard 0 in term 1
2 leads shard 1 in term 1
3 leads shard 2 in term 1
1 stops leading shard 0 in term 1
3 leads shard 0 in term 2
2 receives WITH a linearizable DEADLINE 5000 DO MSET a 1 c 1 → OK
3: MGET a c → ["1", "1"]
