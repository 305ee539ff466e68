# The shard's other replicas are both on slow nodes when its leader stops.
# Failure: node 1 finds no successor, and the shard needs a failover.
nodes 5 settle=3s
link 2 rtt=300ms
link 3 rtt=300ms
run 12s
placement
stop 1
run 1s
write 4
---
1 leads [metadata 0], avoids 2, avoids 3
2 leads [], avoids 2, avoids 3
3 leads [], avoids 2, avoids 3
4 leads [], avoids 2, avoids 3
5 leads [], avoids 2, avoids 3
1 stops leading in term 1
2 leads in term 2
1 has stopped
writes at 4: all OK
