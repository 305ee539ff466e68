# A bit flips in a snapshot file. Its node starts without that replica, and forwards reads.
# Failure: the node serves the damaged data, or treats the damage as the end of the file.
nodes 3 snapshot=20000
fill 1 keys=200 bytes=1000
fill 1 keys=200 bytes=1001
run 2s
crash 2 kill
disk 2 flip snapshot
start 2
1: SET k v
1: STRLEN "filling:7"
2: STRLEN@eventual "filling:7" [who]
---
1: SET k v → OK
1: STRLEN filling:7 → 1001
2: STRLEN@eventual filling:7 → 1001 (from 3)
