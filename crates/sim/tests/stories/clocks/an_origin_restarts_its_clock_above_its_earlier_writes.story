# Node 3 accepts a write, loses power, and restarts with a clock that is behind. Its next write must
# win over its previous one. It keeps its links, because it would hold its clients without them.
# Failure: "first" wins because the second write got an earlier time.
nodes 3
lose propose-tentative replicate-tentative
clock 3 ahead 400ms
3: SET@causal k first
crash 3 power
clock 3 back 400ms
start 3
3: SET@causal k second
forget propose-tentative replicate-tentative
run 1s
state k
conflicts k
---
3: SET@causal k first → OK (tentative)
3: SET@causal k second → OK (tentative)
k at 1 2 3: "second"
at 1 2 3: no conflicts
