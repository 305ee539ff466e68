# With 32 shards, the dedup table keeps each client's newest 64 replies. An older request ID gets
# EXPIRED and is not applied again.
# Failure: the counter is 81.
nodes 3 shards=32
count 1 n carol from=1 to=80
1: GET n
2: WITH n linearizable ID "carol:80" DO INCR n
2: WITH n linearizable ID "carol:17" DO INCR n
2: WITH n linearizable ID "carol:1" DO INCR n
1: GET n
---
1: GET n → "80"
2: WITH n linearizable ID carol:80 DO INCR n → 80
2: WITH n linearizable ID carol:17 DO INCR n → 17
2: WITH n linearizable ID carol:1 DO INCR n → EXPIRED
1: GET n → "80"
