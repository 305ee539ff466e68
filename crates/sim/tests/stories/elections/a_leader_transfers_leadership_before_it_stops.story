# A graceful stop transfers leadership first, so no write waits for an election timeout and no reply
# is lost.
# Failure: there is no leader for a while, or SET k w is rejected.
nodes 3
1: SET k v
stop 1
run 60ms
leaders
2: SET k w
run 1s
leaders
2: GET k
---
1: SET k v → OK
1 stops leading in term 1
2 leads in term 2
2 leads in term 2
2: SET k w → OK
1 has stopped
2 leads in term 2
2: GET k → "w"
