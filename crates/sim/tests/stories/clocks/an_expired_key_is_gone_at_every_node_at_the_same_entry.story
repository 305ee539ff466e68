# Keys expire by the log's time. On an idle shard a read first advances that time.
# Failure: the nodes differ, or an expired key is returned because nothing was written.
nodes 3
1: SET k v PX 500
run 200ms
all: GET k
run 400ms
all: GET k
run 100ms
state k
equal
---
1: SET k v PX 500 → OK
all: 1: GET k → "v"
all: 2: GET k → "v"
all: 3: GET k → "v"
all: 1: GET k → nothing
all: 2: GET k → nothing
all: 3: GET k → nothing
k at 1 2 3: nothing
all replicas are equal
