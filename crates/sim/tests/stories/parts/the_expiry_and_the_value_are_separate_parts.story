# Failure: a renewal undoes a new value or a logout, or an increment cancels a new expiry.
nodes 3
1: SET value old
1: SET session alice
1: HSET counters n 1
run 1s quietly
isolate 3
run 2s quietly
3: SET@eventual value new EX 60
3: DEL@eventual session
3: EXPIRE@eventual counters 900
1: EXPIRE value 900
1: GETEX session EX 900
1: HINCRBY counters n 1
run 2s quietly
heal
await resolved
1: GET value
1: TTL value
1: GET session
1: HGET counters n
1: TTL counters
---
1: SET value old → OK
1: SET session alice → OK
1: HSET counters n 1 → 1
3: SET@eventual value new EX 60 → OK (tentative)
3: DEL@eventual session → 1 (tentative)
3: EXPIRE@eventual counters 900 → 1 (tentative)
1: EXPIRE value 900 → 1
1: GETEX session EX 900 → "alice"
1: HINCRBY counters n 1 → 2
1: GET value → "new"
1: TTL value → 898
1: GET session → nothing
1: HGET counters n → "2"
1: TTL counters → 898
