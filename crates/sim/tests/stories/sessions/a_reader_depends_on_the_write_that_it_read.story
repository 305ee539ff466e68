# Writes follow reads. Bob reads Ann's write and writes another key. Carol reads Bob's write at a
# node that lacks Ann's.
# Failure: Carol sees the answer but not the question.
nodes 3
setting stable-reads off
hold replicate-tentative from 1 to 3
hold append
ann@1: SET@causal question why
run 20ms
bob@2: GET@causal question
bob@2: SET@causal answer because
run 20ms
carol@3: GET@causal answer
dave@3: GET@causal question
carol@3: GET@causal question [later]
run 50ms
deliver
run 100ms
---
ann@1: SET@causal question why → OK (tentative)
bob@2: GET@causal question → "why" (tentative)
bob@2: SET@causal answer because → OK (tentative)
carol@3: GET@causal answer → "because" (tentative)
dave@3: GET@causal question → nothing
carol@3 receives GET@causal question → "why" (tentative)
