# The value crosses node 2's links three times, which takes longer than a batch normally waits.
# Failure: the value is sent again, or the batch is aborted and starts again.
nodes 3 shards=2
where k x
1: SETBIT "{k}0" 20000007 0
1: BITOP NOT k "{k}0"
run 1s
link 2 rtt=300ms rate=10Mbit
run 2s
mark
1: WITH k linearizable DEADLINE 30000 DO RENAME k x
run 2s
at-most elections=0 bytes=8MB time=15s
1: WITH x linearizable DEADLINE 5000 DO STRLEN x
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
1: SETBIT {k}0 20000007 0 → 0
1: BITOP NOT k {k}0 → 2500001
1: WITH k linearizable DEADLINE 30000 DO RENAME k x → OK
1: WITH x linearizable DEADLINE 5000 DO STRLEN x → 2500001
