# The holder's clock is five percent slow, the most that the margin allows. Its requests arrive at
# different times before a tick of the leader.
# Failure: the leader commits a write while the lease holds.
nodes 3 lease=forced
crash 2 kill
clock 2 slow 50
start 2
run 2s
1: SET k v
2: GET k
run 300ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 345ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 390ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 435ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 480ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 525ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 570ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 615ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 660ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
2: GET k
run 705ms
lose append leases-wanted from 1 to 2
lose leases-wanted from 2 to 1
1: SET k v
forget
---
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
2: GET k → "v"
1: SET k v → OK
