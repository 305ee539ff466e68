# Ann's write is applied after the cut of node 3, so her reads replay it on the key's earlier
# version. By then, the filters also match it.
# Failure: Ann no longer sees her own write, or gets BEHIND.
nodes 3 shards=2 memory=2000000
setting stable-reads on
1: SET a 1
1: HSET b f old
fill 1 keys=300 bytes=1
run 1s quietly
isolate 3
run 1s quietly
ann@3: HSET@causal b f ann
1: HSET b g other
empty 1 keys=300
fill 1 keys=300 bytes=1
hold replicate-tentative propose-tentative from 3
heal
run 2s quietly
hold append from 2 to 3
1: SET a 2
run 200ms quietly
deliver replicate-tentative propose-tentative from 3
run 1500ms quietly
1: HGET b f
ann@3: HGET@causal b f
---
1: SET a 1 → OK
1: HSET b f old → 1
ann@3: HSET@causal b f ann → 0 (tentative)
1: HSET b g other → 1
1: SET a 2 → OK
1: HGET b f → "ann"
ann@3: HGET@causal b f → "ann" (tentative)

# A later rival is compacted too.
1: HSET b f later
empty 1 keys=300
run 50ms quietly
isolate 3
run 1s quietly
ann@3: HGET@causal b f
ann@3: GET@causal a
---
1: HSET b f later → 0
ann@3: HGET@causal b f → "ann" (tentative)
ann@3: GET@causal a → "1"
