# All pieces have arrived, but each disk job of node 3 takes longer than a transfer's timeout.
# Failure: a side gives the transfer up, and the leader drops the entries that follow it.
nodes 3 snapshot=10000
crash 3 kill
run 1s
fill 1 keys=200 bytes=10000
run 1s
hold snapshot-piece
start 3
run 500ms
fill 1 keys=5 bytes=10001
disk 3 slow 7s
deliver
hold snapshot-offer
run 8s
held
disk 3 usual
deliver
run 8s
equal
---
nothing is held
3 has installed a snapshot
all replicas are equal
