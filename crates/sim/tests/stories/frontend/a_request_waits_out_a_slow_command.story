# Failure: INCR fails after the default deadline of two seconds.
nodes 3 port=main
1: SET "slow:3s" x [later]
run 100ms
2: INCR visits
---
2: INCR visits → 1
