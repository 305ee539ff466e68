# Node 3 does not know that its APPEND was committed and has expired. It dies while it returns.
# Failure: only the APPEND has a spare copy, and the value is lost.
nodes 3
elect 1
run 2s quietly
3: SET k a PX 2000
run 100ms quietly
lose to 3
3: APPEND@eventual k b
run 20ms quietly
isolate 3
forget to 3
3: EXPIRE@eventual k 600
run 4s quietly
1: GET k
lose append to 3
heal
run 300ms quietly
crash 3 kill
run 5s quietly
1: GET k
---
3: SET k a PX 2000 → OK
3: APPEND@eventual k b → 2 (tentative)
3: EXPIRE@eventual k 600 → 1 (tentative)
1: GET k → nothing
1: GET k → "ab"
