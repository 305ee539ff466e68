# Each worker of node 3 sends a part of its backlog before the node is cut off again.
# Failure: Bob, a causal reader of that part, gets NOQUORUM. So does Eve, who uses only strong levels.
nodes 3 shards=4 cores=2 port=main
link 3 rtt=20ms rate=2Mbit
run 2s quietly
isolate 3
run 2s quietly
await leaders
ann@3: INCR@causal a
ann@3: INCR@causal b
write 3 keys=400 bytes=2kB level=eventual
ann@3: SET@causal "{b}last" 1
heal
run 1s quietly
isolate 3
run 4s quietly
eve@1: GET b
eve@1: SET report 1
bob@1: GET@causal b
bob@1: SET report 2
bob@1: GET a
bob@1: GET "{b}last"
---
ann@3: INCR@causal a → 1 (tentative)
ann@3: INCR@causal b → 1 (tentative)
writes at 3: all OK
ann@3: SET@causal {b}last 1 → OK (tentative)
eve@1: GET b → "1"
eve@1: SET report 1 → OK
bob@1: GET@causal b → "1"
bob@1: SET report 2 → OK
bob@1: GET a → "1"
bob@1: GET {b}last → nothing
