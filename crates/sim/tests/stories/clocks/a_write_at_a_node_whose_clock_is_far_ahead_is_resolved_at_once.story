# Node 3's clock jumps two hours ahead. The node follows the other clocks, so its write gets a
# correct timestamp.
# Failure: only node 3 shows "w" for two hours, or node 1's later write loses to it.
nodes 3
1: SET k v
run 200ms
clock 3 ahead 7200s
3: SET@causal k w
run 1s
state k
---
1: SET k v → OK
3: SET@causal k w → OK (tentative)
3 finds the clock of 3 wrong
1 finds the clock of 3 wrong
2 finds the clock of 3 wrong
k at 1 2 3: "w"

1: SET@causal k x
run 1s
state k
clock 3 back 7200s
run 4s
---
1: SET@causal k x → OK (tentative)
k at 1 2 3: "x"
3 finds the clock of 3 right again
1 finds the clock of 3 right again
2 finds the clock of 3 right again
