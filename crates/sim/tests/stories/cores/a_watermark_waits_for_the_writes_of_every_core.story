# The second core of node 3 takes a causal write that cannot be resolved. The first core, which
# computes the node's watermark, has no unresolved write of its own.
# Wrong would be: OK for x while k is unresolved, because the watermark already covers k.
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
k is of shard 0, at 1 2 3
x is of shard 1, at 2 3 1
3: SET@causal k 1 → OK (tentative)
3: SET x 2 → NOQUORUM
3: SET x 3 → OK
