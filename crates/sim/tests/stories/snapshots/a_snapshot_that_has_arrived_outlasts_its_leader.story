# The leader changes while node 3 writes a snapshot. The new leader's offers are lost.
# Failure: node 3 discards the complete snapshot, because its term is over.
nodes 3 snapshot=10000
crash 3 kill
run 1s
fill 1 keys=4 bytes=100000
run 1s
hold snapshot-piece
start 3
run 500ms
disk 3 slow 200ms
deliver
run 300ms
lose snapshot-offer
elect 2
run 4s
---
1 stops leading in term 1
2 leads in term 2
3 has installed a snapshot
