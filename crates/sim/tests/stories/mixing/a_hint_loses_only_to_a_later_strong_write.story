# Failure: a hint loses to a write from before the partition, after a restart or an unrelated
# expiry. Or it overrides a strong write from the other side.
nodes 5
where k
1: MSET k a gone a rival a
1: SADD s x y
1: HSET h f a g a
run 3s quietly
isolate 5
crash 5 power
start 5
1: SET other v PX 100
1: SET rival strong
1: HDEL h f
run 3s quietly
---
k is in shard 0, at 1 2 3
1: MSET k a gone a rival a → OK
1: SADD s x y → 2
1: HSET h f a g a → 2
1: SET other v PX 100 → OK
1: SET rival strong → OK
1: HDEL h f → 1

5: SET@eventual k b
5: DEL@eventual gone
5: SET@eventual new b
5: SREM@eventual s x
5: HSET@eventual h f b
5: SET@eventual rival b
---
5: SET@eventual k b → OK (tentative)
5: DEL@eventual gone → 0 (tentative)
5: SET@eventual new b → OK (tentative)
5: SREM@eventual s x → 0 (tentative)
5: HSET@eventual h f b → 1 (tentative)
5: SET@eventual rival b → OK (tentative)

heal
await resolved
1: MGET k gone new rival
1: SMEMBERS s
1: HGET h f
conflicts rival
---
1: MGET k gone new rival → ["b", nothing, "b", "strong"]
1: SMEMBERS s → {"y"}
1: HGET h f → nothing
at 1 2 3: n5 hint:6 SET "b" lost to a strong write that it had not seen
