# The second core of node 3 accepts a causal write that cannot be resolved. The first core, which
# computes the node's watermark, has no unresolved write of its own.
# Failure: the write of x returns OK while k is unresolved, because the watermark already covers k.
nodes 3 shards=2 cores=2
where k x
hold replicate-tentative
hold propose-tentative
3: SET@causal k 1
3: SET x 2
deliver
run 200ms
3: SET x 3
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
3: SET@causal k 1 → OK (tentative)
3: SET x 2 → NOQUORUM
3: SET x 3 → OK
