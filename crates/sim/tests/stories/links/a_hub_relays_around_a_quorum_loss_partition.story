# The quorum-loss partition of Omni-Paxos: only node 2, a follower, reaches the other four. It
# relays between them and the leader, so there is no election and no downtime.
# Failure: the leader steps down although it can reach a majority through one relay.
nodes 5 replicas=5
split 1 from 3 4 5
split 3 from 4 5
split 4 from 5
run 10s
leaders
2: SET k v
5: GET k
run 100ms
equal
---
1 leads in term 1
2: SET k v → OK
5: GET k → "v"
all replicas are equal
