# With ACKS 2, the reply waits until a second replica has the write on disk. Then the origin loses
# its disk.
# Failure: the write returns OK while the other disks are busy, or is lost.
nodes 3
disk 1 slow 200ms
disk 2 slow 200ms
3: WITH k causal ACKS 2 DO SET k v [later]
run 100ms
run 300ms
lose all from 3
crash 3 power
disk 3 lose
run 20s
state k
---
3 receives WITH k causal ACKS 2 DO SET k v → OK (tentative)
k at 1 2: "v"
