# An effect never loses. It applies to the value that the key has when it is resolved.
# Failure: the counter is 15 or 100, or there is a conflict.
nodes 3
1: SET n 10
run 200ms
isolate 3
3: INCRBY@causal n 5
1: SET n 100
heal
run 1s
state n
conflicts n
---
1: SET n 10 → OK
3: INCRBY@causal n 5 → 15 (tentative)
1: SET n 100 → OK
n at 1 2 3: "105"
at 1 2 3: no conflicts
