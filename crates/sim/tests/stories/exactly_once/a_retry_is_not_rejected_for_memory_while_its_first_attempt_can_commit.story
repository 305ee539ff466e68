# Node 1 proposes a write from node 3 and cannot commit it yet. A write to the other shard fills the
# memory. Node 3 has no reply and sends its write again.
# Failure: SET k v returns OOM and then takes effect.
nodes 3 shards=2 memory=150000
where k x
fill 1 keys=125 bytes=1000
hold append from 1
3: WITH k linearizable DEADLINE 5000 DO SET k v [later]
run 10ms
2: SETBIT "{x}0" 127999 0
2: BITOP NOT x "{x}0"
run 2s
deliver
run 200ms
2: GET k
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
2: SETBIT {x}0 127999 0 → 0
2: BITOP NOT x {x}0 → 16000
the memory of 1 is full
the memory of 3 is full
the memory of 2 is full
3 receives WITH k linearizable DEADLINE 5000 DO SET k v → OK
2: GET k → "v"
