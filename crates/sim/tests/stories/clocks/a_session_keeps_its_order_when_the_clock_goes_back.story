# The wall clock goes back ten seconds between two weak writes of one session. The second write must
# still be newer.
# Failure: the final value is "first".
nodes 3
ann@2: SET@causal k first
clock 2 back 10s
ann@2: SET@causal k second
run 300ms
state k
ann@2: GET k
---
ann@2: SET@causal k first → OK (tentative)
ann@2: SET@causal k second → OK (tentative)
k at 1 2 3: "second"
ann@2: GET k → "second"
