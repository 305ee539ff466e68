# In protocol 15, a report of slow peers is a message of its own.
# Failure: reports add to the idle traffic.
nodes 3 protocol=15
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
