# Ann's first write meets a lock and is returned. Her second one waits for an unresolved write of
# her session, and its first step ends while the first write is held.
# Failure: the wake-up for that step stays in the past, and node 3 spins until the hold ends.
nodes 3 shards=3
run 1400ms
hold replicate-tentative
hold propose-tentative
hold batch-outcome
bob@3: SET@causal b 1
2: MSET a 1 c 1
ann@3: WITH c linearizable DEADLINE 10000 DO INCR c [later]
join ann bob
ann@3: WITH b "linearizable;80ms,causal" DEADLINE 10000 DO INCR b [later]
run 400ms
deliver
run 1s
---
bob@3: SET@causal b 1 → OK (tentative)
2: MSET a 1 c 1 → OK
ann@3 receives WITH c linearizable DEADLINE 10000 DO INCR c → 2
ann@3 receives WITH b linearizable;80ms,causal DEADLINE 10000 DO INCR b → 2 (linearizable)
