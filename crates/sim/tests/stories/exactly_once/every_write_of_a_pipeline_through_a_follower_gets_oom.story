# The memory is full, and a client pipelines writes through a follower. The first forwards are
# delayed, so the follower sends each write more than once.
# Failure: a write returns UNKNOWN, or takes effect.
nodes 3 memory=150000
fill 1 keys=125 bytes=1000
1: SETBIT "{pad}0" 127999 0
1: BITOP NOT pad "{pad}0"
run 100ms
hold forward-write from 2
2: WITH a linearizable DEADLINE 5000 DO SET a 1 [later]
2: WITH b linearizable DEADLINE 5000 DO SET b 2 [later]
2: WITH c linearizable DEADLINE 5000 DO SET c 3 [later]
run 2s
deliver
run 200ms
2: EXISTS a b c
---
1: SETBIT {pad}0 127999 0 → 0
1: BITOP NOT pad {pad}0 → 16000
the memory of 2 is full
the memory of 3 is full
the memory of 1 is full
2 receives WITH a linearizable DEADLINE 5000 DO SET a 1 → OOM
2 receives WITH b linearizable DEADLINE 5000 DO SET b 2 → OOM
2 receives WITH c linearizable DEADLINE 5000 DO SET c 3 → OOM
2: EXISTS a b c → 0
