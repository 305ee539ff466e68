# The leader is paused for two seconds, as by SIGSTOP or a VM migration, and resumes without having
# noticed its successor. It must not return stale data.
# Failure: a read returns "old".
nodes 3
1: SET k old
pause 1 2s
run 1s
leaders
2: SET k new
1: GET k [later]
run 2s
leaders
1: GET k
---
1: SET k old → OK
3 leads in term 2
1 leads in term 1; 3 leads in term 2
2: SET k new → OK
1 stops leading in term 1
1 receives GET k → "new"
3 leads in term 2
1: GET k → "new"
