# Any replica that holds a weak write may submit it, and the network duplicates the messages.
# Failure: a write appears in the log more than once.
nodes 3
repeat propose-tentative
repeat replicate-tentative
3: INCR@causal n
run 200ms
3: INCR@causal n
run 500ms
log 1
state n
---
3: INCR@causal n → 1 (tentative)
3: INCR@causal n → 2 (tentative)
term 1: n3:1 INCRBY n 1
term 1: n3:2 INCRBY n 1
n at 1 2 3: "2"
