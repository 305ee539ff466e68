# Node 2 stores a hint. Before it can hand the hint off, the shard's only replica moves to node 2.
# Failure: node 2 looks for another replica forever, and the acknowledged write is never applied.
nodes 3 replicas=1
where k
isolate 2
run 1s
2: SET@eventual k v
lose hand-off-hints to 1
heal
run 1s
move 1 to 2
await settled
run 2s
pending
3: GET k
---
k is in shard 0, at 1
2: SET@eventual k v → OK (tentative)
nothing is unresolved
3: GET k → "v"
