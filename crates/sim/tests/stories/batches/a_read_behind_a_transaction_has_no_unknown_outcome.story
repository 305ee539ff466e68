# The GET follows the transaction to the sequencer, which does not reply.
# Failure: it returns UNKNOWN, whose text says that a write may have been applied.
nodes 3 shards=3
run 1s quietly
2: MULTI
2: SET a 1
2: SET c 1
hold forward-write
2: EXEC [later]
2: GET a [later]
run 2s
---
2: MULTI → OK
2: SET a 1 → QUEUED
2: SET c 1 → QUEUED
2 receives EXEC → UNKNOWN
2 receives GET a → NOQUORUM
