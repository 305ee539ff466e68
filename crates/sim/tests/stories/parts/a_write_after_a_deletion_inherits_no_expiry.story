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
