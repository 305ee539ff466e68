# Node 2 writes to one shard, whose replica then moves away. It restarts and writes to the other
# shard.
# Failure: the second write reuses the first one's number, and counts as resolved too early.
nodes 4 replicas=3 shards=2
where a
where b
2: INCR@causal a
run 500ms
move 2 to 1 shard=1
run 3s
crash 2 power
start 2
run 2s
2: INCR@causal b
run 500ms
log 1 0
log 1 1
---
a is in shard 1, at 2 3 4
b is in shard 0, at 1 2 3
2: INCR@causal a → 1 (tentative)
1 is assigned a replica shard 1
1 has rebuilt its replica shard 1
2 stops leading shard 1 in term 1
1 leads shard 1 in term 2
2 has no replica shard 1 any more
2: INCR@causal b → 1 (tentative)
term 1: n2:2 INCRBY b 1
a snapshot replaces the first entries
term 2: n2 leaves the list
