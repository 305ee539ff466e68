# Release c26d711 recorded this output, and a held cluster must reproduce it.
# A hint has seen no state, so it loses to every strong write.
# Failure: the value is "mine".
nodes 5 shards=8 protocol=14
isolate 5
run 1s
5: SET@eventual b mine
1: SET b theirs
heal
run 2s
state b
conflicts b
---
1 leads shard 4 in term 2
5 stops leading shard 4 in term 1
5: SET@eventual b mine → OK (tentative)
1: SET b theirs → OK
b at 2 3 4: "theirs"
at 2 3 4: n5 hint:1 SET "mine" lost to the gc floor, which is above what it had seen
