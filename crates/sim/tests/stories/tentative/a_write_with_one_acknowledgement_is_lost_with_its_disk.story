# With ACKS 1, a write may exist on only one disk. If that disk is lost, so is the write, as
# documented.
# Failure: the other nodes show the write.
nodes 3
isolate 3
3: SET@causal k v
crash 3 power
disk 3 lose
heal
run 2s
state k
---
3: SET@causal k v → OK (tentative)
k at 1 2: nothing
