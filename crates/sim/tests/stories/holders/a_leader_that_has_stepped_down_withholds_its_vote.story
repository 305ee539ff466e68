# Node 3 has a higher term from an election that no other node heard of. Its reply deposes the leader, and
# its request for a vote follows at once. The holder hears nothing of this.
# Failure: node 3 leads while node 2 has a lease.
nodes 3 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
lose all from 3 to 2
lose request-vote from 3
hold append-response request-pre-vote from 3 to 1
elect 3
run 700ms
2: GET k [who]
forget request-vote from 3
deliver append-response request-pre-vote from 3 to 1
run 20ms
leaders
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → "old" (from 2)
1 stops leading in term 1
no node leads
