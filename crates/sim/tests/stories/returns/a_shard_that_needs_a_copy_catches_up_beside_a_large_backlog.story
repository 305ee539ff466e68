# Node 3 has renewed s, which the others have expired, so that shard waits for node 3's copy.
# Failure: another shard resolves Ann's later writes seconds earlier, and their reader gets NOQUORUM.
nodes 3 shards=2 port=main snapshot=1000000000
link 3 rtt=100ms rate=10Mbit
run 2s quietly
1: SET s 1 EX 4
run 500ms quietly
isolate 3
run 1s quietly
3: EXPIRE@eventual s 1000
write 3 keys=2000 level=eventual
ann@3: INCR@causal a
ann@3: INCR@causal a
write 3 keys=6000 level=eventual
await leaders
write 1 keys=300 bytes=10kB
run 3s quietly
heal
run 1500ms quietly
bob@1: GET@causal b
bob@1: GET a
bob@1: SET "{s}other" 1
bob@1: GET s
---
1: SET s 1 EX 4 → OK
3: EXPIRE@eventual s 1000 → 1 (tentative)
writes at 3: all OK
ann@3: INCR@causal a → 1 (tentative)
ann@3: INCR@causal a → 2 (tentative)
writes at 3: all OK
writes at 1: all OK
bob@1: GET@causal b → nothing
bob@1: GET a → "2"
bob@1: SET {s}other 1 → OK
bob@1: GET s → "1"
