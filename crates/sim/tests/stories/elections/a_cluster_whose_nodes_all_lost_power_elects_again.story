# All nodes lose power and restart from their disks. They elect a leader in a higher term.
# Failure: there is no leader, or a term is reused.
nodes 3
1: SET k v
crash all power
run 100ms
start all
run 2s
leaders
3: GET k
equal
---
1: SET k v → OK
1 leads in term 2
1 leads in term 2
3: GET k → "v"
all replicas are equal
