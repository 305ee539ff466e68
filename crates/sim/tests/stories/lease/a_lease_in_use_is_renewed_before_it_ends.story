# Only the first read waits for a round trip. The leader stops renewing ten seconds after the last.
# Failure: a read that arrives after 261 ms needs another round.
nodes 3 lease=on
link all rtt=150ms
run 3s
1: GET k
run 1s
1: GET k [later]
run 1ms
run 1130ms
1: GET k [later]
run 1ms
run 11s
1: GET k [later]
run 140ms
---
1: GET k → nothing
1 receives GET k → nothing
1 receives GET k → nothing

run 20ms
---
1 receives GET k → nothing
