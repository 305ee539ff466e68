# One connection pipelines three pushes while the leader changes. Each has a sequence number and
# names its predecessor, so the new leader accepts them only in order.
# Failure: b precedes a, or a push is applied twice.
nodes 3
hold forward-write from 3 to 1
3: RPUSH l a [later]
3: RPUSH l b [later]
run 5ms
elect 2
3: RPUSH l c [later]
run 1s
deliver
run 1s
3: LRANGE l 0 "-1"
equal
---
1 stops leading in term 1
2 leads in term 2
3 receives RPUSH l a → 1
3 receives RPUSH l b → 2
3 receives RPUSH l c → 3
3: LRANGE l 0 -1 → ["a", "b", "c"]
all replicas are equal
