# Nodes 1 and 2 commit a write that node 3 lacks. Then node 1 goes down and node 2 loses its disk.
# Nodes 2 and 3 are a majority, but node 2 has lost what it acknowledged.
# Failure: node 3 is elected with node 2's vote, and the write is lost although node 1's disk
# survives.
nodes 3
hold append to 3
1: SET k v
crash 1 power
crash 2 kill
disk 2 lose
rebuild 2
forget
start 2
run 20s
leaders
3: SET k w
---
1: SET k v → OK
no node leads
3: SET k w → NOQUORUM

start 1
run 20s
leaders
3: GET k
run 100ms
equal
---
1 leads in term 2
2 has rebuilt its replica
1 leads in term 2
3: GET k → "v"
all replicas are equal
