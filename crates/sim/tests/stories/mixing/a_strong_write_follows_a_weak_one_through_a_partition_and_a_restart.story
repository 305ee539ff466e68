# Failure: a strong write passes its node's weak write because the shard had no quorum for half of
# its time, or because the node has restarted.
nodes 3
run 1s quietly
isolate 3
3: SET@eventual n 5
crash 3 power
start 3
run 3s quietly
3: INCR n
3: WITH n linearizable DEADLINE 4000 DO INCR n [later]
run 2500ms quietly
---
3: SET@eventual n 5 → OK (tentative)
3: INCR n → NOQUORUM

hold replicate-tentative from 3
heal
run 300ms
---
ok

deliver
run 500ms
---
3 receives WITH n linearizable DEADLINE 4000 DO INCR n → 6
