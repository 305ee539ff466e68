# All clocks jump an hour ahead, as if the machines had been suspended. The cluster ignores the jump
# for some seconds and then follows it.
# Failure: the session key never expires, or the idempotent write is applied again.
nodes 3
1: SET session here EX 1800
1: WITH n linearizable ID "ann:1" DO INCR n
clock 1 ahead 3600s
clock 2 ahead 3600s
clock 3 ahead 3600s
run 3s
2: GET session
run 4s
2: GET session
2: WITH n linearizable ID "ann:1" DO INCR n
---
1: SET session here EX 1800 → OK
1: WITH n linearizable ID ann:1 DO INCR n → 1
2: GET session → "here"
time at 1 steps by 3600 s
time at 2 steps by 3600 s
time at 3 steps by 3600 s
2: GET session → nothing
2: WITH n linearizable ID ann:1 DO INCR n → 1
