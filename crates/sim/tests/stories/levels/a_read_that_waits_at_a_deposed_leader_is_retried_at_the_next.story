# The leader receives a read but cannot confirm its leadership. The coordinator retries with the
# next leader within the client's deadline.
# Failure: the client gets no reply.
nodes 3
1: SET k v
hold heartbeat from 1
hold heartbeat-response to 1
2: GET k [later]
run 20ms
isolate 1
run 2s
leaders
---
1: SET k v → OK
3 leads in term 2
2 receives GET k → "v"
1 stops leading in term 1
3 leads in term 2
