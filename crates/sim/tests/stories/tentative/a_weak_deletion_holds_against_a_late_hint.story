# A weak deletion, like a strong one, wins over an earlier hint that arrives long after it.
# Failure: the value is "back".
nodes 5 shards=8
1: SET@causal b v
run 1s
isolate 5
run 1s
5: SET@eventual b back
run 10ms
1: DEL@causal b
run 5s
heal
run 2s
state b
conflicts b
---
1: SET@causal b v → OK (tentative)
1 leads shard 4 in term 2
5 stops leading shard 4 in term 1
5: SET@eventual b back → OK (tentative)
1: DEL@causal b → 1 (tentative)
b at 2 3 4: nothing
at 2 3 4: n5 hint:1 SET "back" lost to the newer n3:2
