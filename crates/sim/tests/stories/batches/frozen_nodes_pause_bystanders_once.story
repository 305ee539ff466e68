# Two of five nodes hang with their connections open, while writes that need their shards also use
# the healthy key a.
# Failure: each lost shard costs the bystanders another timeout, or a lock stops its whole shard.
nodes 5 shards=16 cores=2 settle=1s
run 8s quietly
pause 2 20s
pause 4 20s
5.d: WITH a linearizable DEADLINE 4000 DO MSET a 1 d 1 [later]
1.b: WITH a linearizable DEADLINE 4000 DO MSET a 1 h 1 [later]
run 20ms
3.a: WITH a linearizable DEADLINE 1500 DO INCR a [later]
3: WITH e linearizable DEADLINE 100 DO SET e 1
3: WITH e linearizable DEADLINE 1500 DO MSET e 2 c 2
3: WITH a linearizable DEADLINE 100 DO MSET a 3 c 3
run 2s
3: WITH a linearizable DEADLINE 100 DO MSET a 4 c 4
run 2s
---
3: WITH e linearizable DEADLINE 100 DO SET e 1 → OK
3: WITH e linearizable DEADLINE 1500 DO MSET e 2 c 2 → OK
3: WITH a linearizable DEADLINE 100 DO MSET a 3 c 3 → OK
5 leads shard 8 in term 2
1 leads shard 13 in term 2
5 leads shard 3 in term 2
3.a receives WITH a linearizable DEADLINE 1500 DO INCR a → 1
3: WITH a linearizable DEADLINE 100 DO MSET a 4 c 4 → OK
5.d receives WITH a linearizable DEADLINE 4000 DO MSET a 1 d 1 → NOQUORUM
1.b receives WITH a linearizable DEADLINE 4000 DO MSET a 1 h 1 → NOQUORUM
