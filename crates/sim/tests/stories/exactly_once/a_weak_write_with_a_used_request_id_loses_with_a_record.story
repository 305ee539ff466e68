# An isolated node rejects an ID that one of its own writes has. It cannot know those of the other
# side, so such a write loses when the partition heals. A true retry leaves no conflict.
# Failure: "paid" disappears like a retry, or "b" is acknowledged and never applied.
nodes 3
isolate 3
run 1s
1: WITH order linearizable ID "shop:1" DO SET order pending
3: WITH payment eventual ID "shop:1" DO SET payment paid
1: WITH n linearizable ID "shop:2" DO INCR n
3: WITH n eventual ID "shop:2" DO INCR n
3: WITH k eventual ID "shop:3" DO SET k a
3: WITH k eventual ID "shop:3" DO SET k b
3: WITH other causal ID "shop:3" DO SET other a
3: WITH k eventual ID "shop:3" DO SET k a
heal
await resolved
run 1s quietly
1: MGET order payment n k other
conflicts payment
conflicts n
3: WITH payment eventual ID "shop:1" DO SET payment paid
---
1: WITH order linearizable ID shop:1 DO SET order pending → OK
3: WITH payment eventual ID shop:1 DO SET payment paid → OK (tentative)
1: WITH n linearizable ID shop:2 DO INCR n → 1
3: WITH n eventual ID shop:2 DO INCR n → 1 (tentative)
3: WITH k eventual ID shop:3 DO SET k a → OK (tentative)
3: WITH k eventual ID shop:3 DO SET k b → REUSED
3: WITH other causal ID shop:3 DO SET other a → REUSED
3: WITH k eventual ID shop:3 DO SET k a → OK (tentative)
1: MGET order payment n k other → ["pending", nothing, "1", "a", nothing]
at 1 2 3: n3:1 SET "paid" lost to a different write with its request ID
at 1 2 3: no conflicts
3: WITH payment eventual ID shop:1 DO SET payment paid → REUSED
