# The process reads the clock and is paused before it reads a plain GET, which begins a run. It is
# isolated, so it cannot learn of the new leader's write. The run must wait for a new clock reading.
# Failure: node 1 returns "old", which was overwritten before the request was sent.
nodes 3 lease=on
1: SET k old
1: GET k
isolate 1
pause 1 2s after clock-read
run 1s
2: SET k new
1: GET k [later]
run 4s
---
1: SET k old → OK
1: GET k → "old"
3 leads in term 2
2: SET k new → OK
1 receives GET k → TRYAGAIN overloaded: this command was queued for half of its deadline and no earlier command completed
1 stops leading in term 1
