# The majority commits a strong write, and then a weak write that had seen it. Node 3 has seen
# neither. Its write is the newest weak one, but still loses to the strong write.
# Failure: the value is "mine".
nodes 3
isolate 3
1: SET k strong
1: SET@causal k weak
run 500ms
3: SET@causal k mine
heal
run 1s
state k
conflicts k
---
1: SET k strong → OK
1: SET@causal k weak → OK (tentative)
3: SET@causal k mine → OK (tentative)
k at 1 2 3: "weak"
at 1 2 3: n3:1 SET "mine" lost to a strong write that it had not seen
