# Failure: each read follows the one before it to the sequencer, and times out there too.
nodes 3 shards=3
run 1s quietly
hold forward-write
2: WITH a linearizable DEADLINE 200 DO MSET a 1 c 1 [later]
2: GET a [later]
run 300ms
2: GET b [later]
run 3s
---
2 receives WITH a linearizable DEADLINE 200 DO MSET a 1 c 1 → UNKNOWN
2 receives GET a → NOQUORUM
2 receives GET b → nothing
