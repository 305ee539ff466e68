# Ann writes at node 1, and then at node 3, which lacks the first write. If node 3 accepted the
# second at once, another node could see it without the first.
# Failure: the write of b returns OK before node 3 has a.
nodes 3
hold append
hold replicate-tentative to 3
hold tentative-wanted from 3
ann@1: SET@causal a 1
ann@3: SET@causal b 2 [later]
run 100ms
pending
---
ann@1: SET@causal a 1 → OK (tentative)
1 holds 1 unresolved
2 holds 1 unresolved

deliver
run 100ms
pending
---
ann@3 receives SET@causal b 2 → OK (tentative)
nothing is unresolved
