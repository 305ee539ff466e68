# The leader's monotonic clock is five percent slow, the most that the margin allows. Its lease
# still expires before another node leads.
# Failure: node 1 serves a read when another node leads, or could.
nodes 3 lease=on
crash 1 kill
clock 1 slow 50
start 1
run 2s
elect 1
1: SET k v
1: GET k
isolate 1
run 265ms
1: WITH k linearizable DEADLINE 5 DO GET k
run 20ms
leaders
1: WITH k linearizable DEADLINE 5 DO GET k
run 1s
leaders
---
1 leads in term 2
1: SET k v → OK
1: GET k → "v"
1: WITH k linearizable DEADLINE 5 DO GET k → "v"
1 leads in term 2
1: WITH k linearizable DEADLINE 5 DO GET k → NOQUORUM
3 leads in term 3
1 stops leading in term 2
3 leads in term 3
