# Two nodes commit the first attempt, so the shard has its reply.
# Failure: a retry succeeds while node 3 is down, or the counter is not 1.
nodes 3
crash 3 kill
1: WITH n causal ID "ann:1" ACKS 3 DO INCR n
1: WITH n causal ID "ann:1" ACKS 3 DO INCR n
2: WITH n eventual ID "ann:1" ACKS 3 DO INCR n
2: WITH n causal ID "ann:1" ACKS 2 DO INCR n
2: GET@eventual n
start 3
run 2s
2: WITH n causal ID "ann:1" ACKS 3 DO INCR n
await resolved
1: GET n
conflicts n
---
1: WITH n causal ID ann:1 ACKS 3 DO INCR n → UNKNOWN
1: WITH n causal ID ann:1 ACKS 3 DO INCR n → UNKNOWN
2: WITH n eventual ID ann:1 ACKS 3 DO INCR n → UNKNOWN
2: WITH n causal ID ann:1 ACKS 2 DO INCR n → 1
2: GET@eventual n → "1"
2: WITH n causal ID ann:1 ACKS 3 DO INCR n → 1 (tentative)
1: GET n → "1"
at 1 2 3: no conflicts
