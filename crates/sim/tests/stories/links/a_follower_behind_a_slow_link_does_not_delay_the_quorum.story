# Clients write far more than the link to node 3 can carry.
# Failure: the leader queues it all on that link, ahead of the replies to node 3's clients.
nodes 3
link 3 rtt=50ms rate=20Mbit
run 2s
mark
load 3 deadline=1s
write 1 keys=100 bytes=100kB window=2
run 6s
stop-load
at-most elections=0 bytes=11MB from=1 to=3
run 200ms
equal
---
writes at 1: all OK
writes at 3: all OK
all replicas are equal
