# Node 3 accepts two weak writes in one session. The second one's shard resolves it; the first one's
# shard cannot. A watermark covers only a resolved prefix, so a write that depends on both waits.
# Failure: it returns OK because the newer of the two is resolved.
nodes 3 shards=2
where k x
hold replicate-tentative to 1
hold propose-tentative to 1
3: SET@causal k 1
3: SET@causal x 2
run 500ms
log 2 1
3: SET c 3
deliver
run 500ms
3: SET c 4
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
3: SET@causal k 1 → OK (tentative)
3: SET@causal x 2 → OK (tentative)
term 1: n3:2 SET x 2
3: SET c 3 → NOQUORUM
3: SET c 4 → OK
