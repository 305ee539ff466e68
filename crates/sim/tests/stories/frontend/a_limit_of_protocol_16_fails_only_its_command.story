# Failure: a replica discards a transaction that the replicas of the previous release apply.
nodes 3 protocol=16
1: SETRANGE long 70000000 x
1: MULTI
1: GET long
1: DEL long
1: EXEC
2: EXISTS long
---
1: SETRANGE long 70000000 x → 70000001
1: MULTI → OK
1: GET long → QUEUED
1: DEL long → QUEUED
1: EXEC → [ERR the answer would be larger than 67108864 bytes; ask for a part, with a range, a count or a scan, 1]
2: EXISTS long → 0
