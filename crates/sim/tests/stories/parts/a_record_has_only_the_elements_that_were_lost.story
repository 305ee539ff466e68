# Failure: a replacement that has taken effect is recorded as if all of it had been lost.
nodes 3
1: HSET cart tea 1 milk 1
1: HSET box a 1
1: JSON.SET doc "$" "{\"a\":1,\"b\":2,\"c\":3}"
run 1s quietly
isolate 3
run 2s quietly
3: DEL@eventual cart
3: MULTI@eventual
3: DEL box
3: HSET box a 3 b 3
3: EXEC
3: JSON.SET@eventual doc "$" "{\"a\":5,\"d\":7}"
1: HSET cart milk 2
1: HSET box a 2
1: JSON.SET doc "$.a" 10
1: JSON.SET doc "$.b" 20
run 2s quietly
heal
await resolved
1: CONFLICTS cart
1: CONFLICTS box
1: CONFLICTS doc
---
