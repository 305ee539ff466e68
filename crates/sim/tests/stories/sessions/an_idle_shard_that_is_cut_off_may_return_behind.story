# A token has one timestamp for all shards, which keeps it small. Ann's is newer than the idle
# shard's safe time, and the isolated node cannot ask the leader to advance it. Eventual reads and
# new sessions still succeed.
# Failure: Ann gets a value that may be older than her session allows.
nodes 3 shards=2
where k x
ann@2: SET k v
run 1s
ann@2: SET x w
isolate 3
ann@3: GET@sequential k
ann@3: GET@causal k
ann@3: GET@eventual k
bob@3: GET@sequential k
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
ann@2: SET k v → OK
ann@2: SET x w → OK
ann@3: GET@sequential k → BEHIND
ann@3: GET@causal k → BEHIND
ann@3: GET@eventual k → "v"
bob@3: GET@sequential k → "v"
