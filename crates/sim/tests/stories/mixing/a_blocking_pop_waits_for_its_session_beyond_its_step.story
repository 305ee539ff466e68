# The session's causal write stays unresolved for longer than the ladder step of the pop.
# Failure: the pop returns NOQUORUM, although its timeout and its deadline are far away.
nodes 3
run 1400ms quietly
3: RPUSH q x
hold replicate-tentative
hold propose-tentative
3: SET@causal b 1
3: WITH q "linearizable;50ms" DO BLPOP q 5 [later]
run 300ms
deliver
run 1s
---
3: RPUSH q x → 1
3: SET@causal b 1 → OK (tentative)
3 receives WITH q linearizable;50ms DO BLPOP q 5 → ["q", "x"]
