# The WAL is deleted. The data directory records that one existed, so the node has lost its votes
# and acknowledgements.
# Failure: it starts as a new node and votes.
nodes 3
1: SET k v
crash 2 kill
disk 2 lose
start 2
1: SET k w
---
1: SET k v → OK
2 does not start: the write-ahead log is missing from the data directory
1: SET k w → OK
