# The leader is isolated with a fresh lease. It serves reads until the lease expires, and only later
# does another node lead.
# Failure: node 1 serves a read while another node leads.
nodes 3 lease=on
1: SET k v
1: GET k
isolate 1
run 200ms
1: GET k
run 100ms
leaders
1: WITH k linearizable DEADLINE 50 DO GET k
run 1s
leaders
2: SET k w
---
1: SET k v → OK
1: GET k → "v"
1: GET k → "v"
1 leads in term 1
1: WITH k linearizable DEADLINE 50 DO GET k → NOQUORUM
3 leads in term 2
1 stops leading in term 1
3 leads in term 2
2: SET k w → OK
