# Release c26d711 recorded this output, and a held cluster must reproduce it.
# Node 3's weak write is unresolved, but node 3 has applied a strong write that it had not seen. The
# weak write is certain to lose, so the overlay hides it at once.
# Failure: node 3 keeps showing "mine" until the write is resolved.
nodes 3 protocol=14
hold replicate-tentative from 3
hold propose-tentative from 3
lose append from 1 to 3
1: SET k theirs
3: SET@causal k mine
3: GET@causal k
forget append
forget
hold replicate-tentative from 3
hold propose-tentative from 3
run 300ms
pending
state k
3: GET@eventual k
deliver
run 500ms
state k
conflicts k
---
1: SET k theirs → OK
3: SET@causal k mine → OK (tentative)
3: GET@causal k → "mine" (tentative)
3 holds 1 unresolved
k at 1 2 3: "theirs"
3: GET@eventual k → "theirs"
k at 1 2 3: "theirs"
at 1 2 3: n3:1 SET "mine" lost to a strong write that it had not seen
