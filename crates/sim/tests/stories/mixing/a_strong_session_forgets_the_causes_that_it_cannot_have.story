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
ok

# The origin is reachable, so the first request waits for half of its time.
ann@1: GET b
ann@1: SET b mine [later]
2: GET b
2: GET a [later]
run 400ms
---
ok

run 200ms
mark
1: SET b mine
2: GET a
at-most time=20ms
---
ok

3: SET@causal b effect
run 100ms quietly
bob@1: GET@causal other
bob@1: GET b
bob@1: SET b mine
---
ok
