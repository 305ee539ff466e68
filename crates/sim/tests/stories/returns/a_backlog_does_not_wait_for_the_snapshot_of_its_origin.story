# Node 3 has renewed s, which the others have expired, so that shard waits for node 3's copy.
# Failure: node 3 first waits for a snapshot. Bob, who has read a later write, gets NOQUORUM.
nodes 3 shards=2 snapshot=10000
1: SET s 1 EX 2
run 500ms quietly
isolate 3
3: EXPIRE@eventual s 1000
ann@3: INCR@causal a
ann@3: INCR@causal a
write 1 keys=200 bytes=1kB
run 3s quietly
hold snapshot-piece
heal
run 500ms quietly
bob@1: GET@causal a
bob@1: SET report 1
bob@1: GET s
pending
---
1: SET s 1 EX 2 → OK
3: EXPIRE@eventual s 1000 → 1 (tentative)
ann@3: INCR@causal a → 1 (tentative)
ann@3: INCR@causal a → 2 (tentative)
writes at 1: all OK
bob@1: GET@causal a → "2"
bob@1: SET report 1 → OK
bob@1: GET s → "1"
3 holds 3 unresolved
