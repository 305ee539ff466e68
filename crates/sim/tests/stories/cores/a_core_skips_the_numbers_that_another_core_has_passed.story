# The second core of node 3 accepts three causal writes, and the node's watermark covers them. Then
# the first core accepts one that cannot be resolved. It must get a number above the watermark.
# Failure: the strong write returns OK while x is unresolved, because x got a lower number.
nodes 3 shards=2 cores=2
where k x
3: SET@causal k 1
3: SET@causal k 2
3: SET@causal k 3
run 200ms
hold replicate-tentative
hold propose-tentative
3: SET@causal x 1
3: SET k 4
deliver
run 200ms
3: SET k 5
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
3: SET@causal k 1 → OK (tentative)
3: SET@causal k 2 → OK (tentative)
3: SET@causal k 3 → OK (tentative)
3: SET@causal x 1 → OK (tentative)
3: SET k 4 → NOQUORUM
3: SET k 5 → OK
