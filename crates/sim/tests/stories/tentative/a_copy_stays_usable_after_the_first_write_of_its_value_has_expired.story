# The APPEND reaches the log after its expiry. Node 3 sends its copy for the EXPIRE before it learns
# that, and the copy is delayed until the gc floor has passed what the APPEND had seen.
# Failure: the log rejects the copy as too old, and the value is lost.
nodes 3
elect 1
run 2s quietly
lose propose-tentative
hold replicate-tentative from 3
3: WITH k eventual DO MULTI 3 APPEND k a 3 PEXPIRE k 500
1: SET@eventual other 1
run 20ms quietly
1: SET later 1
run 200ms quietly
overtake
lose replicate-tentative from 3
3: EXPIRE@eventual k 600
run 400ms quietly
lose append to 3
hold copies
deliver replicate-tentative from 3
forget propose-tentative
run 7s quietly
held
lose copies-wanted
forget append to 3
overtake
lose copies
run 5s quietly
deliver copies
run 1s quietly
1: GET k
---
3: WITH k eventual DO MULTI 3 APPEND k a 3 PEXPIRE k 500 → [1, 1] (tentative)
1: SET@eventual other 1 → OK (tentative)
1: SET later 1 → OK
3: EXPIRE@eventual k 600 → 1 (tentative)
3 to 1: copies
1: GET k → "a"
