# Failure: a weak write 150 ms from the leader loses to an earlier write through another node, or
# waits for the leader.
nodes 3
link 3 rtt=150ms
1: HSET h old 1
1: SET session alice EX 60
run 2s quietly
1: SET k a
1: SADD s x
1: INCR n
1: SET m 1 EX 900
1: DEL h session
---
1: HSET h old 1 → 1
1: SET session alice EX 60 → OK
1: SET k a → OK
1: SADD s x → 1
1: INCR n → 1
1: SET m 1 EX 900 → OK
1: DEL h session → 2

mark
3: SET@eventual k b
3: SREM@eventual s x
3: EXPIRE@eventual n 60 NX
3: EXPIRE@eventual m 60 NX
3: HSET@eventual h f 1
3: GETEX@eventual session EX 60
at-most time=20ms
---
3: SET@eventual k b → OK (tentative)
3: SREM@eventual s x → 0 (tentative)
3: EXPIRE@eventual n 60 NX → 0 (tentative)
3: EXPIRE@eventual m 60 NX → 0 (tentative)
3: HSET@eventual h f 1 → 1 (tentative)
3: GETEX@eventual session EX 60 → "alice" (tentative)

await resolved
1: GET k
1: SMEMBERS s
1: TTL n
1: TTL m
1: HKEYS h
1: GET session
---
1: GET k → "b"
1: SMEMBERS s → {}
1: TTL n → 60
1: TTL m → 900
1: HKEYS h → ["f"]
1: GET session → nothing
