# A client may also retry a weak write with the same request ID, at any node.
# Failure: the counter is 2 or 3.
nodes 3
1: WITH n causal ID "carol:1" DO INCR n
run 200ms
1: WITH n causal ID "carol:1" DO INCR n
2: WITH n causal ID "carol:1" DO INCR n
run 500ms
state n
---
1: WITH n causal ID carol:1 DO INCR n → 1 (tentative)
1: WITH n causal ID carol:1 DO INCR n → 1
2: WITH n causal ID carol:1 DO INCR n → 1
n at 1 2 3: "1"
