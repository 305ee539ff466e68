# A write from node 3 arrives once, and again after the node has been removed and its origin closed.
# Failure: n is 3, because the shard has dropped that node's dedup state.
nodes 4 replicas=3 moves=on
1: SET n 1
hold forward-write from 3
3: WITH n linearizable DEADLINE 60000 DO INCR n [later]
run 700ms
held
overtake
run 500ms
isolate 3
remove 3
run 12s
heal
elect 2
run 1s
elect 1
run 1s
deliver
run 1s
1: GET n
log 1
---
1: SET n 1 → OK
3 to 1: forward-write
3 receives WITH n linearizable DEADLINE 60000 DO INCR n → 2
4 is assigned a replica
4 has rebuilt its replica
1 stops leading in term 1
2 leads in term 2
3 has no replica any more
2 stops leading in term 2
1 leads in term 3
1: GET n → "2"
term 1: SET n 1
term 1: INCRBY n 1
term 1: node 4 starts a new replica
term 1: n3 is closed
