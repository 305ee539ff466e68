# Failure: EXEC applies the first command, although the second was rejected.
nodes 3
1: MULTI
1: INCR orders
1: DECRBY stock
1: EXEC
2: GET orders
---
1: MULTI → OK
1: INCR orders → QUEUED
1: DECRBY stock → ERR wrong number of arguments for 'decrby' command
1: EXEC → EXECABORT Transaction discarded because of previous errors.
2: GET orders → nothing

# The connection stays usable. WATCH aborts its next transaction, and the last one succeeds.
1: WATCH orders
2: SET orders 5
1: MULTI
1: INCR orders
1: EXEC
1: SELECT 1
1: CONSISTENCY eventual
1: MULTI
1: INCR orders
1: PING
1: EXEC
---
1: WATCH orders → OK
2: SET orders 5 → OK
1: MULTI → OK
1: INCR orders → QUEUED
1: EXEC → nothing
1: SELECT 1 → OK
1: CONSISTENCY eventual → OK
1: MULTI → OK
1: INCR orders → QUEUED
1: PING → QUEUED
1: EXEC → [1, PONG] (tentative)
