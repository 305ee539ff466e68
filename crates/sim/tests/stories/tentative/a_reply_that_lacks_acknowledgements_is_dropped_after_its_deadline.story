# The origin never gets the third acknowledgement. Its client has long received an error.
# Failure: the origin keeps the reply, and goes on asking node 3.
nodes 3
lose tentative-stored from 3
1: WITH k causal ACKS 3 DO SET k v
run 21s
hold replicate-tentative from 1
run 1s
held
---
1: WITH k causal ACKS 3 DO SET k v → UNKNOWN
nothing is held
