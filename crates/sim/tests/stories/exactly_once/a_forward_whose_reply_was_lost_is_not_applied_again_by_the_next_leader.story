# Node 5 has no replica and forwards a write. The write commits, the reply is lost, and the leader
# crashes. Node 5 retries with the next leader under the same sequence number.
# Failure: the counter is 2, or the stored reply names no node.
nodes 5 replicas=3
lose write-answer from 1 to 5
5: WITH n linearizable DEADLINE 5000 DO INCR n [later,who]
run 50ms
log 2
crash 1 power
run 3s
5: GET n
log 3
---
term 1: INCRBY n 1
3 leads in term 2
5 receives WITH n linearizable DEADLINE 5000 DO INCR n → 1 (from 3)
5: GET n → "1"
term 1: INCRBY n 1
