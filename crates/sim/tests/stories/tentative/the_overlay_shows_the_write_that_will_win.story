# The overlay picks a winner by the same rules as the log: the newer write, even if the older one
# arrives last.
# Failure: the losing write is visible in between.
nodes 3
hold append from 1
hold replicate-tentative from 3 to 2
3: SET@causal k older
run 10ms
2: SET@causal k newer
run 50ms
state k
---
3: SET@causal k older → OK (tentative)
2: SET@causal k newer → OK (tentative)
k at 1 2 3: nothing, shown as "newer"

deliver replicate-tentative from 3 to 2
state k
---
k at 1 2 3: nothing, shown as "newer"

deliver
run 500ms
state k
---
k at 1 2 3: "newer"
