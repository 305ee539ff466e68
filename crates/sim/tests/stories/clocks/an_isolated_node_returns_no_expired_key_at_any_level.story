# Failure: a sequential read returns the login after its expiry, or DBSIZE counts it.
nodes 3
1: SET login ann EX 8
1: HSETEX cart EX 8 FIELDS 1 tea 1
1: SET other stays
run 1s
isolate 3
run 20s quietly
3: GET@sequential login
3: HLEN@sequential cart
3: DBSIZE@sequential
3: GET@sequential other
3: WITH login "sequential, eventual" DO GET login
3: DBSIZE@eventual
3: KEYS@eventual "*"
3: GET@causal login
3: GET@sequential login
heal
run 2s quietly
3: GET@sequential login
---
1: SET login ann EX 8 → OK
1: HSETEX cart EX 8 FIELDS 1 tea 1 → 1
1: SET other stays → OK
3: GET@sequential login → BEHIND
3: HLEN@sequential cart → BEHIND
3: DBSIZE@sequential → BEHIND
3: GET@sequential other → "stays"
3: WITH login sequential, eventual DO GET login → nothing (eventual)
3: DBSIZE@eventual → 1
3: KEYS@eventual * → ["other"]
3: GET@causal login → nothing
3: GET@sequential login → BEHIND
3: GET@sequential login → nothing
