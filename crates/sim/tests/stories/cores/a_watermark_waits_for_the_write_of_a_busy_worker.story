# The second worker of node 1 has an unresolved write of c when it begins a slow script. The first
# worker, which has x, goes on, but the node's watermark cannot.
# Failure: a request of x fails. Or Ann's first strong write returns OK, although it depends on c.
nodes 3 shards=4 cores=2
where b c x
hold replicate-tentative
hold propose-tentative
1.ann: SET@causal c 1
1.script: CONSISTENCY linearizable DEADLINE 5000
1.script: EVAL "return 1" 1 "slow:3s:{b}" [later]
run 10ms
1: SET@eventual x 1
1: INCR@causal x
1: GET@causal x
1: GET x
1.other: INCR x
run 20ms
2: GET@eventual x
1.ann: SET "{x}:ann" 1
deliver
run 3s
1.ann: SET "{x}:ann" 2
pending
---
b is in shard 0, at 1 2 3
c is in shard 1, at 2 3 1
x is in shard 3, at 1 2 3
1.ann: SET@causal c 1 → OK (tentative)
1.script: CONSISTENCY linearizable DEADLINE 5000 → OK
1: SET@eventual x 1 → OK (tentative)
1: INCR@causal x → 2 (tentative)
1: GET@causal x → "2" (tentative)
1: GET x → "2"
1.other: INCR x → 3
2: GET@eventual x → "3"
1.ann: SET {x}:ann 1 → NOQUORUM
1.script receives EVAL return 1 1 slow:3s:{b} → 1
1.ann: SET {x}:ann 2 → OK
nothing is unresolved
