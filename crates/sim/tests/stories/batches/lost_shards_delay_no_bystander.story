# Two of five nodes die, and six shards lose their quorum, among them those of c and d. Writes that
# need them also use the healthy key a.
# Failure: requests for healthy shards wait behind those writes, and miss their short deadlines.
nodes 5 shards=16 cores=2 settle=1s
run 8s quietly
crash 3 kill
crash 4 kill
run 3s quietly
2.c: WITH a linearizable DEADLINE 2000 DO MSET a 1 c 1 [later]
5.d: WITH a linearizable DEADLINE 2000 DO MSET a 1 d 1 [later]
run 20ms
2: WITH a linearizable DEADLINE 100 DO MSET a 2 b 2
5: WITH a linearizable DEADLINE 100 DO INCR a
5: WITH e linearizable DEADLINE 100 DO SET e 1
run 1s
2: WITH a linearizable DEADLINE 100 DO MSET a 4 b 4
run 1s
1: GET a
---
2: WITH a linearizable DEADLINE 100 DO MSET a 2 b 2 → OK
5: WITH a linearizable DEADLINE 100 DO INCR a → 3
5: WITH e linearizable DEADLINE 100 DO SET e 1 → OK
2: WITH a linearizable DEADLINE 100 DO MSET a 4 b 4 → OK
5.d receives WITH a linearizable DEADLINE 2000 DO MSET a 1 d 1 → NOQUORUM
2.c receives WITH a linearizable DEADLINE 2000 DO MSET a 1 c 1 → NOQUORUM
1: GET a → "4"
