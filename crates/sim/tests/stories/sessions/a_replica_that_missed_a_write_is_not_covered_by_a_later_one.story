# Ann's first write is delayed on its way to node 3, but her second is not. Having the second does
# not imply having the first.
# Failure: the read of a returns nothing.
nodes 3
hold append
hold replicate-tentative from 1 to 3
ann@1: SET@causal a 1
run 5ms
overtake
hold append
hold tentative-wanted from 3
ann@1: SET@causal b 2
run 20ms
ann@3: GET@causal a [later]
ann@3: GET@eventual b
run 50ms
deliver
run 50ms
---
ann@1: SET@causal a 1 → OK (tentative)
ann@1: SET@causal b 2 → OK (tentative)
ann@3: GET@eventual b → nothing
ann@3 receives GET@causal a → "1" (tentative)
