# A quorum round has just succeeded, so no other node can lead for almost an election timeout, and
# reads need no messages.
# Failure: a read returns NOQUORUM although the lease is valid.
nodes 3 lease=on
1: SET k v
1: GET k
lose heartbeat
lose heartbeat-response
1: GET k
lose append
lose append-response
run 100ms
1: GET k
---
1: SET k v → OK
1: GET k → "v"
1: GET k → "v"
1: GET k → "v"
