# Failure: routine commands wait for a script on another worker, or behind a CLIENT KILL that does.
nodes 1 shards=2 cores=2 port=main
1.script: EVAL "return 1" 1 "slow:3s:{b}" [later]
run 10ms
1.operator: CLIENT KILL TYPE pubsub [later]
1: INFO cluster
1: SLOWLOG LEN
1: LATENCY LATEST
1: MODULE LIST
1: CLIENT TRACKING on
1.other: SET a 1
---
ok

run 3s
---
ok
