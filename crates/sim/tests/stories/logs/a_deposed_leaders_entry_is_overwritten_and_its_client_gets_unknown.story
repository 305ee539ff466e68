# The isolated leader appends a write, and the others elect a new leader. The entry never commits
# and is overwritten.
# Failure: SET k lost returns OK or a rejection instead of UNKNOWN, or a replica keeps the entry.
nodes 3
1: SET k v
isolate 1
1: SET k lost [later]
run 10ms
log 1
---
1: SET k v → OK
term 1: SET k v
term 1: SET k lost, uncommitted

run 2s
2: SET k w
---
3 leads in term 2
1 stops leading in term 1
1 receives SET k lost → UNKNOWN
2: SET k w → OK

# Node 1's coordinator fills the write's sequence number with a no-op, so a late duplicate cannot
# take effect.
heal
run 1s
log 1
state k
equal
---
term 1: SET k v
term 2: SET k w
term 2: a no-op in place of a write
k at 1 2 3: "w"
all replicas are equal
