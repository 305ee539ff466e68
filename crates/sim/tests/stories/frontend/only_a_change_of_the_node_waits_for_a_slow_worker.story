# Failure: routine commands wait for a script on another worker, or behind a CLIENT KILL that does.
nodes 1 shards=2 cores=2 port=main
1.script: EVAL "return 1" 1 "slow:3s:{b}" [later]
run 10ms
1.operator: CLIENT KILL TYPE pubsub [later]
1: INFO cluster [later]
1: SLOWLOG LEN [later]
1: LATENCY LATEST [later]
1: MODULE LIST [later]
1: CLIENT TRACKING on [later]
1.other: SET a 1 [later]
run 200ms
---
1.other receives SET a 1 → OK
1 receives INFO cluster → "# Cluster\r\ncluster_enabled:1\r\n"
1 receives SLOWLOG LEN → 0
1 receives LATENCY LATEST → []
1 receives MODULE LIST → [["name", "ReJSON", "ver", 20800, "path", "", "args", []]]
1 receives CLIENT TRACKING on → OK

run 3s
---
1.operator receives CLIENT KILL TYPE pubsub → 0
1.script receives EVAL return 1 1 slow:3s:{b} → 1
