# The holder hears nothing of the new term.
# Failure: node 3 leads while node 2 has a lease.
nodes 3 lease=forced
1: SET k old
all: GET k
run 100ms
lose request-vote append heartbeat from 2 to 3
lose request-vote append heartbeat from 3 to 2
stop 1
run 400ms
forget
run 1s
2: GET k
---
1: SET k old → OK
all: 1: GET k → "old"
all: 2: GET k → "old"
all: 3: GET k → "old"
1 stops leading in term 1
2 leads in term 2
1 has stopped
2: GET k → "old"
