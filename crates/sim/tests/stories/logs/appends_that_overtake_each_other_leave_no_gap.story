# The second append overtakes the first. A follower accepts only entries that continue its log.
# Failure: the log has a gap, or a different order than the leader's.
nodes 3
hold append from 1 to 2
1: SET a 1
overtake
1: SET b 2
run 10ms
deliver
run 250ms
log 2
equal
---
1: SET a 1 → OK
1: SET b 2 → OK
term 1: SET a 1
term 1: SET b 2
all replicas are equal
