# Failure: reports add to the idle traffic.
nodes 3
hold slow-peers
run 10s
held
---
nothing is held

link 1 rtt=300ms
run 10s
held
---
2 to 1: slow-peers
2 to 3: slow-peers
3 to 1: slow-peers
3 to 2: slow-peers
