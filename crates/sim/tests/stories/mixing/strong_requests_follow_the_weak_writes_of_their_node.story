# Failure: a strong request overtakes an acknowledged weak write of its key through the same node,
# or a request for another key waits.
nodes 3 shards=2 cores=2
run 1s quietly
hold replicate-tentative from 3
3: MSET@eventual a 5 b 5 c 5 d 5 e 5 f 5
3: RPUSH@eventual q job
3.a: INCR a [later]
3.b: GET b [later]
3.c: DEL c d [later]
3.d: EVAL "return redis.call('INCR', KEYS[1])" 1 e [later]
3.e: EVAL "return redis.call('INCR', 'f')" 0 [later]
3.f: BLPOP q 0.01 [later]
3.g: INCR other
run 200ms
---
3: MSET@eventual a 5 b 5 c 5 d 5 e 5 f 5 → OK (tentative)
3: RPUSH@eventual q job → 1 (tentative)
3.g: INCR other → 1

deliver
run 200ms
1: MGET a b c d e f
---
3.a receives INCR a → 6
3.e receives EVAL return redis.call('INCR', 'f') 0 → 6
3.b receives GET b → "5"
3.d receives EVAL return redis.call('INCR', KEYS[1]) 1 e → 6
3.f receives BLPOP q 0.01 → ["q", "job"]
3.c receives DEL c d → 2
1: MGET a b c d e f → ["6", "5", nothing, nothing, "6", "6"]
