# Node 3 has sent its backlog, but needs eight seconds to download what it has missed.
# Failure: Eve's write takes a second, and Bob's gets NOQUORUM.
nodes 3 shards=2 port=main snapshot=1000000000
link 3 rtt=20ms rate=1Mbit
run 2s quietly
isolate 3
run 2s quietly
ann@3: INCR@causal a
ann@3: INCR@causal b
write 1 keys=200 bytes=10kB
heal
run 2s quietly
mark
eve@1: GET b
eve@1: SET report 1
bob@1: GET@causal b
bob@1: SET report 2
at-most time=300ms
pending
---
ann@3: INCR@causal a → 1 (tentative)
ann@3: INCR@causal b → 1 (tentative)
writes at 1: all OK
eve@1: GET b → "1"
eve@1: SET report 1 → OK
bob@1: GET@causal b → "1"
bob@1: SET report 2 → OK
3 holds 2 unresolved
