# An expiry in the past is logged as a deletion, but a retry has no effect.
# Failure: the renewal stops at the retry, and the value is lost.
nodes 3
run 2s quietly
isolate 3
3: WITH k eventual ID "ann:1" DO PEXPIREAT k 1800000005000
run 5s quietly
3: SET@eventual k v PX 1000
3: WITH k eventual ID "ann:1" DO PEXPIREAT k 1800000005000
3: EXPIRE@eventual k 600
run 3s quietly
heal
await resolved
1: GET k
---
3: WITH k eventual ID ann:1 DO PEXPIREAT k 1800000005000 → 0 (tentative)
3: SET@eventual k v PX 1000 → OK (tentative)
3: WITH k eventual ID ann:1 DO PEXPIREAT k 1800000005000 → 1 (tentative)
3: EXPIRE@eventual k 600 → 1 (tentative)
1: GET k → "v"
