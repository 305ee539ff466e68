# Failure: a weak write overrides a strong one that its node could not hear of, because the node had
# not noticed the partition yet, or because the write reached the log quickly.
nodes 3
run 1s quietly
isolate 3
1: MSET first a last a
run 50ms
3: SET@eventual first b
run 5s quietly
3: SET@causal last b
run 50ms
---
1: MSET first a last a → OK
3: SET@eventual first b → OK (tentative)
3: SET@causal last b → OK (tentative)

heal
await resolved
1: MGET first last
conflicts first
conflicts last
---
1: MGET first last → ["a", "a"]
at 1 2 3: n3:1 SET "b" lost to a strong write that it had not seen
at 1 2 3: n3:2 SET "b" lost to a strong write that it had not seen
