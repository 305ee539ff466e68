# A leadership transfer as in the lease story, but without leases. During the transfer, reads and
# writes still need a quorum, although the node considers itself the leader.
# Failure: node 2's last read returns "old".
nodes 3 settle=1s
crash 1 kill
run 3s
hold timeout-now from 2 to 1
2: SET k old
start 1
run 1600ms
2: WITH k linearizable DEADLINE 500 DO GET k
hold all to 2
deliver timeout-now from 2 to 1
run 20ms
leaders
1: SET k new
2: WITH k linearizable DEADLINE 100 DO GET k
2.b: WITH k linearizable DEADLINE 100 DO SET k x
---
2 leads in term 2
2: SET k old → OK
2: WITH k linearizable DEADLINE 500 DO GET k → "old"
1 leads in term 3
1 leads in term 3; 2 leads in term 2
1: SET k new → OK
2: WITH k linearizable DEADLINE 100 DO GET k → NOQUORUM
2.b: WITH k linearizable DEADLINE 100 DO SET k x → NOQUORUM
