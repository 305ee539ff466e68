# A staleness bound is a guarantee. Ten seconds into the partition, node 3 cannot determine what it
# has missed.
# Failure: the read with MAXSTALE returns "v".
nodes 3
1: SET k v
run 200ms
3: WITH k eventual MAXSTALE 5000 DO GET k
isolate 3
run 10s
3: WITH k eventual MAXSTALE 5000 DO GET k
3: GET@eventual k
---
1: SET k v → OK
3: WITH k eventual MAXSTALE 5000 DO GET k → "v"
3: WITH k eventual MAXSTALE 5000 DO GET k → BEHIND
3: GET@eventual k → "v"
