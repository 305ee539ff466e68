# The shard gets writes while node 3 is rebuilt.
# Failure: the leader looks for the end of the lost log, and sends a second snapshot.
nodes 3 snapshot=10000
crash 3 kill
run 1s
fill 1 keys=200 bytes=10000
rebuild 3
run 1s
hold snapshot-piece
start 3
run 2s
fill 1 keys=100 bytes=10001
run 1s
deliver
run 3s
equal
---
3 has rebuilt its replica
all replicas are equal
