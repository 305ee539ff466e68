# The process is paused between reading the value and replying. Meanwhile another node becomes the
# leader and writes, so the lease must be checked again before the reply. `AFTER new` selects the
# slower read path, which reads the value after the first clock reading.
# Failure: node 1 returns "old".
nodes 3 lease=on
1: SET k old
1: GET k
pause 1 2s before replying
1: WITH k linearizable DEADLINE 5000 AFTER new DO GET k [later]
run 1s
leaders
2: SET k new
run 2s
---
1: SET k old → OK
1: GET k → "old"
3 leads in term 2
1 leads in term 1; 3 leads in term 2
2: SET k new → OK
1 stops leading in term 1
1 receives WITH k linearizable DEADLINE 5000 AFTER new DO GET k → "new"
