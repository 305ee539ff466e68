# A list of short elements needs more disk space than memory.
# Failure: the other nodes plan its replicas by its memory alone.
nodes 3 moves=on
run 1s
1: RPUSH k 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20
run 200ms
hold shard-weights
run 100ms
held
---
1: RPUSH k 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 → 20
1 to 2: shard-weights
1 to 3: shard-weights
