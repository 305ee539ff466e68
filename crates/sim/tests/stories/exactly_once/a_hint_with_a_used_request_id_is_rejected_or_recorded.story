# A node without a replica knows only the request IDs of its own hints.
# Failure: "second" or "late" is acknowledged, and disappears like a retry.
nodes 3 replicas=1
where k
1: WITH j linearizable ID "shop:1" DO SET j early
isolate 2
run 1s
2: WITH j eventual ID "shop:1" DO SET j late
2: WITH k eventual ID "shop:2" DO SET k first
2: WITH k eventual ID "shop:2" DO SET k second
2: WITH k eventual ID "shop:2" DO SET k first
heal
await resolved
1: MGET j k
conflicts j
---
k is in shard 0, at 1
1: WITH j linearizable ID shop:1 DO SET j early → OK
2: WITH j eventual ID shop:1 DO SET j late → OK (tentative)
2: WITH k eventual ID shop:2 DO SET k first → OK (tentative)
2: WITH k eventual ID shop:2 DO SET k second → REUSED
2: WITH k eventual ID shop:2 DO SET k first → OK (tentative)
1: MGET j k → ["early", "first"]
at 1: n2 hint:1 SET "late" lost to a different write with its request ID
