# The first submission is delayed and a later one overtakes it. Each write names its predecessor, so
# the log takes them in order, and once each.
# Failure: "second" precedes "first", or either appears twice.
nodes 3
hold replicate-tentative
hold propose-tentative from 3 to 1
3: RPUSH@causal l first
run 20ms
overtake
3: RPUSH@causal l second
run 500ms
deliver
run 500ms
log 1
state l
equal
---
3: RPUSH@causal l first → 1 (tentative)
3: RPUSH@causal l second → 2 (tentative)
term 1: n3:1 PUSH l first
term 1: n3:2 PUSH l second
l at 1 2 3: ["first", "second"]
all replicas are equal
