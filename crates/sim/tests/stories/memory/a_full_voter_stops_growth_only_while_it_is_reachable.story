# Node 4 follows, and has room for about 90 keys. The others have no limit.
# Failure: it gets more, a deletion fails, or it stops writes while it is cut off or down.
nodes 3 spare=1
add 4 memory=100000
await ready 4
move 3 to 4
run 2s quietly
voters
1: MSET a 1 b 2 c 3
write 1 keys=500 bytes=1000 window=500
1: SET k v
2: SET@eventual k v
3: SET k v
1: DEL a
2: DEL@eventual b
---
the metadata group is at 1 2 3; shards: 1 at 1, 1 at 2, 1 at 4
1: MSET a 1 b 2 c 3 → OK
writes at 1: 94 OK, 406 OOM
1: SET k v → OOM
2: SET@eventual k v → OOM
3: SET k v → OOM
1: DEL a → 1
2: DEL@eventual b → 1 (tentative)

isolate 4
run 1500ms quietly
write 1 keys=50 bytes=1000
heal
run 2s quietly
1: SET k v
4: DEL c
crash 4 kill
run 1500ms quietly
1: SET k v
---
the memory of 4 is full
writes at 1: all OK
1: SET k v → OOM
4: DEL c → 1
1: SET k v → OK

start 4
run 2s quietly
1: SET k v
1: FLUSHALL
1: SET k v
---
1: SET k v → OOM
1: FLUSHALL → OK
1: SET k v → OK
