# Ann has just written to shard 1, and shard 0 is idle. Shard 0 can serve her only when its safe
# time reaches her session's time, so its leader appends an empty entry.
# Failure: the read returns BEHIND because the shard is never written to.
nodes 3 shards=2
where k x
ann@1: SET k before
run 1s
ann@1: SET x after
ann@3: GET@sequential k
ann@2: GET@sequential k
---
k is in shard 0, at 1 2 3
x is in shard 1, at 2 3 1
ann@1: SET k before → OK
ann@1: SET x after → OK
ann@3: GET@sequential k → "before"
ann@2: GET@sequential k → "before"
