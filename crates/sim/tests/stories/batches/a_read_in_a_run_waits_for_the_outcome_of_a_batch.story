# A batch is committed, but the leaders of its shards lack the outcome. They have their leases.
# Failure: a GET returns nil after the MSET has returned OK.
nodes 3 shards=3 lease=on
run 1s
where a
all: GET a
lose batch-outcome
2: MSET a 1 c 1
all: GET a [later]
run 30ms
forget batch-outcome
run 1s
---
a is in shard 2, at 3 1 2
all: 1: GET a → nothing
all: 2: GET a → nothing
all: 3: GET a → nothing
2: MSET a 1 c 1 → OK
all: 1: 2: 3: 
3.all receives GET a → "1"
1.all receives GET a → "1"
2.all receives GET a → "1"
