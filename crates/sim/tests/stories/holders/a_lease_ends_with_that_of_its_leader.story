# The leader still reaches the holder, but no longer a majority. The others elect a successor as soon
# as they can.
# Failure: node 2 has a lease when another node leads.
nodes 5 replicas=5 lease=forced
1: SET k old
2: GET k
run 100ms
2: GET k [who]
hold heartbeat-response to 1
run 150ms
2: GET k
overtake
split 1 2 from 3 4 5
deliver
run 1s
3: SET k new
2: WITH k linearizable DEADLINE 50 DO GET k
---
1: SET k old → OK
2: GET k → "old"
2: GET k → "old" (from 2)
2: GET k → "old"
3 leads in term 2
1 stops leading in term 1
3: SET k new → OK
2: WITH k linearizable DEADLINE 50 DO GET k → NOQUORUM
