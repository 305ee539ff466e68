# Node 1 proposes a write of node 3 and cannot commit it yet. A write to the other shard fills the
# memory. Node 3 has no answer and sends its write again.
# Wrong would be: OOM for SET k v, which then takes effect.
nodes 3 shards=2 memory=150000
where k x
fill 1 keys=125 bytes=1000
hold append from 1
3: WITH k linearizable DEADLINE 5000 DO SET k v [later]
run 10ms
2: SETRANGE x 12000 y
run 2s
deliver
run 200ms
2: GET k
---
k is of shard 0, at 1 2 3
x is of shard 1, at 2 3 1
2: SETRANGE x 12000 y → 12001
the memory of 1 is full
the memory of 2 is full
the memory of 3 is full
3 hears WITH k linearizable DEADLINE 5000 DO SET k v → OK
2: GET k → "v"
