# Failure: a client that uses only strong levels fails, because it has read the effect of a weak
# write that only another node has. A causal session must keep waiting.
nodes 3 shards=2
run 1s quietly
where a
where b
hold replicate-tentative propose-tentative from 3 to 2
hold replicate-tentative propose-tentative from 1 to 2
3: SET@causal a cause
3: SET@causal b effect
run 100ms quietly
---
a is in shard 1, at 2 3 1
b is in shard 0, at 1 2 3
3: SET@causal a cause → OK (tentative)
3: SET@causal b effect → OK (tentative)

# The origin is reachable, so the first request waits for half of its time.
ann@1: GET b
ann@1: SET b mine [later]
2: GET b
2: GET a [later]
run 400ms
---
ann@1: GET b → "effect"
2: GET b → "effect"

run 200ms
mark
1: SET b mine
2: GET a
at-most time=20ms
---
ann@1 receives SET b mine → OK
2 receives GET a → nothing
1: SET b mine → OK
2: GET a → nothing

3: SET@causal b effect
run 100ms quietly
bob@1: GET@causal other
bob@1: GET b
bob@1: SET b mine
---
3: SET@causal b effect → OK (tentative)
bob@1: GET@causal other → nothing
bob@1: GET b → "effect"
bob@1: SET b mine → NOQUORUM
