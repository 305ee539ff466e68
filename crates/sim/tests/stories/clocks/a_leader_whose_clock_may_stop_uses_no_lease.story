# Node 1 has a lease when it learns that its clock may stop. It is then paused together with that
# clock, while the others elect a leader.
# Failure: node 1 returns "old".
nodes 3 lease=on cores=2
1: SET k old
1: GET k
clock 1 untrusted
1: GET k
isolate 1
pause 1 2s with clock
run 1500ms quietly
2: SET k new
run 500ms quietly
1: WITH k linearizable DEADLINE 100 DO GET k
---
1: SET k old → OK
1: GET k → "old"
1: GET k → "old"
2: SET k new → OK
1: WITH k linearizable DEADLINE 100 DO GET k → NOQUORUM
