# Failure: EXEC applies half of a transfer, because the other half has a level suffix.
nodes 3
1: MSET from 100 to 0
1: MULTI
1: DECRBY from 10
1: INCRBY@linearizable to 10
1: EXEC
---
1: MSET from 100 to 0 → OK
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: INCRBY@linearizable to 10 → ERR a command inside MULTI cannot choose its own consistency level
1: EXEC → EXECABORT Transaction discarded because of previous errors.

# So does a misspelt level, a suffix of a stored script or of a subcommand, and WITH.
1: MULTI
1: DECRBY from 10
1: INCRBY@strong to 10
1: EXEC
1: MULTI
1: DECRBY from 10
1: EVALSHA@linearizable 0123456789012345678901234567890123456789 1 to
1: EXEC
1: MULTI
1: DECRBY from 10
1: OBJECT@sequential ENCODING to
1: EXEC
1: MULTI
1: DECRBY from 10
1: WITH to linearizable DO INCRBY to 10
1: EXEC
---
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: INCRBY@strong to 10 → ERR a command inside MULTI cannot choose its own consistency level
1: EXEC → EXECABORT Transaction discarded because of previous errors.
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: EVALSHA@linearizable 0123456789012345678901234567890123456789 1 to → ERR a command inside MULTI cannot choose its own consistency level
1: EXEC → EXECABORT Transaction discarded because of previous errors.
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: OBJECT@sequential ENCODING to → ERR a command inside MULTI cannot choose its own consistency level
1: EXEC → EXECABORT Transaction discarded because of previous errors.
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: WITH to linearizable DO INCRBY to 10 → ERR WITH is not allowed inside MULTI
1: EXEC → EXECABORT Transaction discarded because of previous errors.

# And an invalid level for the connection, or an option of Redis that is not supported.
1: MULTI
1: DECRBY from 10
1: CONSISTENCY strong
1: EXEC
1: MULTI
1: DECRBY from 10
1: XADD transfers IDMPAUTO shop "*" amount 10
1: EXEC
2: MGET from to
---
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: CONSISTENCY strong → LEVEL unknown consistency level 'strong'
1: EXEC → EXECABORT Transaction discarded because of previous errors.
1: MULTI → OK
1: DECRBY from 10 → QUEUED
1: XADD transfers IDMPAUTO shop * amount 10 → ERR not supported yet: XADD with IDMP or IDMPAUTO
1: EXEC → EXECABORT Transaction discarded because of previous errors.
2: MGET from to → ["100", "0"]
