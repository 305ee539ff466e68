# Node 2 receives nothing from the leader and campaigns. Node 3, whose acknowledgement granted the
# lease, has restarted and has no known leader. It must still withhold its vote for one election
# timeout.
# Failure: node 2 becomes the leader and accepts a write while node 1 returns the old value under
# its lease.
nodes 3 lease=on
1: SET k old
lose all from 1 to 2
run 320ms
1: GET k
crash 3 kill
start 3
lose all from 1 to 3
run 30ms
run 200ms
leaders
1: GET k
run 2s
leaders
---
1: SET k old → OK
1: GET k → "old"
1 leads in term 1
1: GET k → "old"
2 leads in term 2
1 stops leading in term 1
2 leads in term 2
