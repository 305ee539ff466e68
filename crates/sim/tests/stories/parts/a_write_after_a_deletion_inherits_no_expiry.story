# Failure: a new value ends with the deadline of one that its lagging replica still showed.
nodes 3
3: SET n 5 EX 900
run 1s quietly
hold append to 3
3: DEL n
3: INCR@eventual n
deliver
await resolved
1: GET n
1: TTL n
---
3: SET n 5 EX 900 → OK
3: DEL n → 1
3: INCR@eventual n → 6 (tentative)
1: GET n → "1"
1: TTL n → -1
