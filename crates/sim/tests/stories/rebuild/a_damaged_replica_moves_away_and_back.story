# A replica is moved away before it is rebuilt, and its node later gets a new one.
# Failure: the node's WAL keeps the old replica's ID, so it cannot vote after a restart.
nodes 4 snapshot=20000
fill 1 keys=40 bytes=1000
fill 1 keys=40 bytes=1001
run 2s quietly
crash 3 kill
disk 3 flip snapshot-1
hold rebuild-wanted from 3
start 3
move 3 to 4
run 5s
forget rebuild-wanted from 3
move 4 to 3
run 5s
crash 3 power
start 3
crash 2 kill
run 2s
3: SET k v
---
3 has a damaged replica
4 is assigned a replica
4 has rebuilt its replica
3 has no replica any more
3 is assigned a replica
3 has rebuilt its replica
4 has no replica any more
3: SET k v → OK
