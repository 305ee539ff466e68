# The idle second worker of node 1 gets a causal write of c in the same turn as a slow script. The
# node's watermark passes the writes of x meanwhile, so that of c must get a higher number.
# Failure: Ann's first strong write returns OK while c is unresolved.
nodes 3 shards=4 cores=2
where b c x
hold replicate-tentative
hold propose-tentative
1.ann: SET@causal c 1 [later]
1.script: EVAL "return 1" 1 "slow:500ms:{b}" [later]
run 10ms
1: SET@eventual x 1
1: SET@eventual x 2
run 600ms
1.ann: SET x 3
deliver
run 1s
1.ann: SET x 4
---
b is in shard 0, at 1 2 3
c is in shard 1, at 2 3 1
x is in shard 3, at 1 2 3
1: SET@eventual x 1 → OK (tentative)
1: SET@eventual x 2 → OK (tentative)
1.ann receives SET@causal c 1 → OK (tentative)
1.script receives EVAL return 1 1 slow:500ms:{b} → 1
1.ann: SET x 3 → NOQUORUM
1.ann: SET x 4 → OK
