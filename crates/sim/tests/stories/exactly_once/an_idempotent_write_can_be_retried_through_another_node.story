# The client receives UNKNOWN, retries with the same request ID at another node, and receives the
# result of the first attempt.
# Failure: carol:1 returns 2.
nodes 5 replicas=3
lose write-answer to 5
5: WITH n linearizable ID "carol:1" DO INCR n
forget
run 100ms
4: WITH n linearizable ID "carol:1" DO INCR n
4: WITH n linearizable ID "carol:2" DO INCR n
1: WITH n linearizable ID "carol:1" DO INCR n
1: GET n
---
5: WITH n linearizable ID carol:1 DO INCR n → UNKNOWN
4: WITH n linearizable ID carol:1 DO INCR n → 1
4: WITH n linearizable ID carol:2 DO INCR n → 2
1: WITH n linearizable ID carol:1 DO INCR n → 1
1: GET n → "2"
