# The process reads the clock and is paused before it reads client requests. On resuming, it handles
# a new request with the stale clock reading, at which its lease was valid. It is isolated, so it
# cannot learn of the new leader's write. It must read the clock again before it replies.
# Failure: node 1 returns "old", which was overwritten before the request was sent.
nodes 3 lease=on
1: SET k old
1: GET k
isolate 1
pause 1 2s after clock-read
run 1s
2: SET k new
1: WITH k linearizable DEADLINE 3000 DO GET k [later]
run 4s
---
1: SET k old → OK
1: GET k → "old"
3 leads in term 2
2: SET k new → OK
1 stops leading in term 1
1 receives WITH k linearizable DEADLINE 3000 DO GET k → NOQUORUM
