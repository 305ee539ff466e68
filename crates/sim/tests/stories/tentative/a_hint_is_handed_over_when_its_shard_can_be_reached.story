# Node 5 has no replica of the key's shard and is isolated. It stores an eventual write durably as a
# hint. A causal write cannot become a hint, because its dependencies are unknown.
# Failure: the hint is lost at the restart, or applied twice.
nodes 5 shards=8
where b
isolate 5
run 1s
5: SET@causal b v
5: SET@eventual b v
pending
crash 5 power
start 5
run 500ms
pending
heal
run 2s
pending
state b
---
b is in shard 1, at 2 3 4
1 leads shard 4 in term 2
5 stops leading shard 4 in term 1
5: SET@causal b v → NOQUORUM
5: SET@eventual b v → OK (tentative)
5 holds hints: 1
5 holds hints: 1
nothing is unresolved
b at 2 3 4: "v"
