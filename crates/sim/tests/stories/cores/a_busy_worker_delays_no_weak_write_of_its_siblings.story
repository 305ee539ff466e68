# The third worker of node 1 runs a slow script. Its earlier weak write is resolved. The second
# worker has the key c, and the first has x.
# Failure: a request of c or x fails, or its reply follows that of the script.
nodes 3 shards=3 cores=3
where b c x
1: SET@causal b 1
run 1s
1.script: CONSISTENCY linearizable DEADLINE 5000
1.script: EVAL "return 1" 1 "slow:3s:{b}" [later]
run 10ms
1: SET@eventual c 1
1: GET@eventual c
1: INCR@causal c
1: GET@causal c
1: SET@causal x 1
1: GET c
1: INCR c
1: INCR@causal c
run 20ms
2: GET@eventual c
2: GET@eventual x
3: INCR c
pending
run 3s
---
b is in shard 0, at 1 2 3
c is in shard 1, at 2 3 1
x is in shard 2, at 3 1 2
1: SET@causal b 1 → OK (tentative)
1.script: CONSISTENCY linearizable DEADLINE 5000 → OK
1: SET@eventual c 1 → OK (tentative)
1: GET@eventual c → "1" (tentative)
1: INCR@causal c → 2 (tentative)
1: GET@causal c → "2" (tentative)
1: SET@causal x 1 → OK (tentative)
1: GET c → "2"
1: INCR c → 3
1: INCR@causal c → 4 (tentative)
2: GET@eventual c → "4"
2: GET@eventual x → "1"
3: INCR c → 5
nothing is unresolved
1.script receives EVAL return 1 1 slow:3s:{b} → 1
