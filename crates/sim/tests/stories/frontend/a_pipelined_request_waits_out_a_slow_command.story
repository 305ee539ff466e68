# Node 2 is descheduled for a moment while it reads a pipeline, and the leader runs a slow script.
# Failure: the commands that waited in the frontend get UNKNOWN after two seconds.
nodes 3 port=main
1: EVAL "return 1" 1 "slow:3s" [later]
pause 2 2ms before replying
2: PING [later]
write 2 keys=100 deadline=default
---
2 receives PING → PONG
1 receives EVAL return 1 1 slow:3s → 1
writes at 2: all OK
