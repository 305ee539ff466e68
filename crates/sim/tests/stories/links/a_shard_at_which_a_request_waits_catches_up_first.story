# Node 3 has missed 10 MB in 16 shards. Ann depends on its backlog, so no other node can serve her.
# Failure: her write waits until all shards have caught up, and gets BEHIND.
nodes 3 shards=16 snapshot=1000000000
link 3 rtt=100ms rate=10Mbit
run 2s quietly
isolate 3
run 3s quietly
await leaders
write 1 keys=1000 bytes=10kB
write 3 keys=1500 bytes=4kB level=eventual
run 3s quietly
ann@3: INCR@causal a
bob@1: SET b 1
join ann bob
heal
run 500ms quietly
ann@3: WITH a causal DEADLINE 2000 DO INCR a
---
writes at 1: all OK
writes at 3: all OK
ann@3: INCR@causal a → 1 (tentative)
bob@1: SET b 1 → OK
ann@3: WITH a causal DEADLINE 2000 DO INCR a → 2 (tentative)
