# Failure: a replacement that has taken effect is recorded as if all of it had been lost.
nodes 3
1: HSET cart tea 1 milk 1
1: HSET box a 1
1: JSON.SET doc "$" "{\"a\":1,\"b\":2,\"c\":3}"
run 1s quietly
isolate 3
run 2s quietly
3: DEL@eventual cart
3: WITH box eventual DO MULTI 2 DEL box 6 HSET box a 3 b 3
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
1: HSET cart tea 1 milk 1 → 2
1: HSET box a 1 → 1
1: JSON.SET doc $ {"a":1,"b":2,"c":3} → OK
3: DEL@eventual cart → 1 (tentative)
3: WITH box eventual DO MULTI 2 DEL box 6 HSET box a 3 b 3 → [1, 2] (tentative)
3: JSON.SET@eventual doc $ {"a":5,"d":7} → OK (tentative)
1: HSET cart milk 2 → 0
1: HSET box a 2 → 0
1: JSON.SET doc $.a 10 → OK
1: JSON.SET doc $.b 20 → OK
1: CONFLICTS cart → n3:1 HDEL "milk" lost to a strong write that it had not seen
1: CONFLICTS box → n3:2 HSET "a" "3" lost to a strong write that it had not seen
1: CONFLICTS doc → n3:3 JSON.SET "$[\"a\"]" "5"; JSON.DEL "$[\"b\"]" lost to a strong write that it had not seen
