# Node 3 acknowledges writes once they are on its disk, and loses power before it can replicate
# them. After the restart they are resolved.
# Failure: an acknowledged write is lost although its disk survives.
nodes 3
isolate 3
3: SET@causal k v
3: INCR@causal n
crash 3 power
heal
run 1s
start 3
run 1s
state k
state n
pending
---
3: SET@causal k v → OK (tentative)
3: INCR@causal n → 1 (tentative)
k at 1 2 3: "v"
n at 1 2 3: "1"
nothing is unresolved
