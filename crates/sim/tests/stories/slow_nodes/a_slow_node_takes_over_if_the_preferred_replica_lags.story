# Node 2 stops, and its preferred successor, node 3, is far behind.
# Failure: node 2 waits for node 3, and the shard needs a failover.
nodes 5 replicas=5 settle=3s
link 1 rtt=300ms
run 15s
lose append to 3
write 2 keys=1100 window=1
stop 2
run 1s
---
2 leads in term 2
1 stops leading in term 1
writes at 2: all OK
2 stops leading in term 2
1 leads in term 3
