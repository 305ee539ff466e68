# The value still lives when node 3 returns and sends its renewal, but not when that arrives.
# Failure: the renewal has no spare copy, and the value is lost with node 3.
nodes 3
elect 1
run 2s quietly
3: SET k a PX 3000
run 100ms quietly
isolate 3
3: EXPIRE@eventual k 600
run 2500ms quietly
hold replicate-tentative from 3
heal
run 200ms quietly
pause 3 20s
run 2s quietly
1: GET k
run 1s quietly
deliver
run 5s quietly
1: GET k
---
3: SET k a PX 3000 → OK
3: EXPIRE@eventual k 600 → 1 (tentative)
1: GET k → nothing
1: GET k → "a"
