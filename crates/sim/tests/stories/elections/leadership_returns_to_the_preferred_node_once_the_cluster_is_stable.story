# Node 1 is the preferred leader of shard 0, and node 2 takes over while it is down. After it
# returns, leadership is transferred back and writes succeed.
# Failure: node 1 never leads again, or a write is lost in the transfer.
nodes 3 settle=1s
crash 1 kill
run 2s
leaders
---
2 leads in term 2
2 leads in term 2

start 1
run 4s
leaders
2: SET k v
run 200ms
equal
---
2 stops leading in term 2
1 leads in term 3
1 leads in term 3
2: SET k v → OK
all replicas are equal
