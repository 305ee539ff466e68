# A flipped bit in the middle of the WAL is not a torn tail: the entries after it were acknowledged.
# The node fails to start with an error, and the majority continues.
# Failure: the node truncates its WAL there and votes without the entries that it acknowledged.
nodes 3
1: SET a 1
1: SET b 2
1: SET c 3
run 100ms
crash 2 kill
disk 2 flip log
start 2
1: SET k v
1: GET a
---
1: SET a 1 → OK
1: SET b 2 → OK
1: SET c 3 → OK
2 does not start: the log is damaged: log-0-00000000000000000001
1: SET k v → OK
1: GET a → "1"
