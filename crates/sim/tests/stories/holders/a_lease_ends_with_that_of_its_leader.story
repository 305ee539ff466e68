# The leader still reaches the holder, but no longer a majority. The others elect a successor as soon
# as they can.
# Failure: node 3 has a lease when another node leads.
nodes 5 replicas=5 lease=forced
elect 4
elect 2
run 500ms
2: SET k old
3: GET k
run 120ms
3: GET k [who]
split 2 3 from 1 4 5
run 1s
1: SET k new
3: WITH k linearizable DEADLINE 50 DO GET k
---
1 stops leading in term 1
4 leads in term 2
4 stops leading in term 2
2 leads in term 3
2: SET k old → OK
3: GET k → "old"
3: GET k → "old" (from 3)
1 leads in term 4
2 stops leading in term 3
1: SET k new → OK
3: WITH k linearizable DEADLINE 50 DO GET k → NOQUORUM
