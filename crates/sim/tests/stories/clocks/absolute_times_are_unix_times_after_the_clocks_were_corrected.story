# All clocks are two hours ahead for seven seconds. The cluster's time then stays ahead for twenty
# hours, while the clocks are at about 1800000008.
# Failure: a key with an absolute expiry is deleted at once, a reply shows the cluster's time, or a
# stored time drifts while the difference shrinks or after a restart.
nodes 3 shards=2
clock all ahead 7200s
run 7s quietly
1: SET written ahead
clock all back 7200s
run 300ms quietly
1: SET s v EXAT 1800003600
2: GET s
3: EXPIRETIME s
2: TTL s
2: SET@eventual w v PXAT 1800003600120
2: PEXPIRETIME@eventual w
1: SET e v
1: EXPIREAT e 1800003600
1: EXPIREAT e 1800003599 GT
1: GETEX e EXAT 1800007200
1: DESCRIBE e
1: HSETEX h EXAT 1800003600 FIELDS 2 a 1 b 2
1: HEXPIREAT h 1800000001 FIELDS 1 b
2: HEXPIRETIME h FIELDS 2 a b
1: SET past v EXAT 1800000001
1: EXISTS past
1: XADD events "*" f v
1: EVAL "redis.call('SET', KEYS[1], 'v', 'EXAT', redis.call('TIME')[1] + 60); return {redis.call('TIME')[1], redis.call('EXPIRETIME', KEYS[1])}" 1 scripted
1: EVAL "redis.call('RESTORE', KEYS[2], 1800009000000, redis.call('DUMP', KEYS[1]), 'ABSTTL'); return {redis.call('EXPIRETIME', KEYS[2]), redis.call('HEXPIRETIME', KEYS[2], 'FIELDS', 1, 'a')}" 2 h copy
1: MULTI
1: EXPIRETIME s
1: EXPIRETIME scripted
1: EXEC
run 20s quietly
crash 3 kill
start 3
run 2s quietly
3: PEXPIRETIME s
3: PEXPIRETIME w
3: TIME
equal
---
1: SET written ahead → OK
1: SET s v EXAT 1800003600 → OK
2: GET s → "v"
3: EXPIRETIME s → 1800003600
2: TTL s → 3592
2: SET@eventual w v PXAT 1800003600120 → OK (tentative)
2: PEXPIRETIME@eventual w → 1800003600120 (tentative)
1: SET e v → OK
1: EXPIREAT e 1800003600 → 1
1: EXPIREAT e 1800003599 GT → 0
1: GETEX e EXAT 1800007200 → "v"
1: DESCRIBE e → [{"type": "string", "version": "117965272399413248", "expires_at_ms": "1800007200000", "value": "v"}]
1: HSETEX h EXAT 1800003600 FIELDS 2 a 1 b 2 → 1
1: HEXPIREAT h 1800000001 FIELDS 1 b → [2]
2: HEXPIRETIME h FIELDS 2 a b → [1800003600, -2]
1: SET past v EXAT 1800000001 → OK
1: EXISTS past → 0
1: XADD events * f v → "1800000008072-0"
1: EVAL redis.call('SET', KEYS[1], 'v', 'EXAT', redis.call('TIME')[1] + 60); return {redis.call('TIME')[1], redis.call('EXPIRETIME', KEYS[1])} 1 scripted → ["1800000008", 1800000068]
1: EVAL redis.call('RESTORE', KEYS[2], 1800009000000, redis.call('DUMP', KEYS[1]), 'ABSTTL'); return {redis.call('EXPIRETIME', KEYS[2]), redis.call('HEXPIRETIME', KEYS[2], 'FIELDS', 1, 'a')} 2 h copy → [1800009000, [1800003600]]
1: MULTI → OK
1: EXPIRETIME s → QUEUED
1: EXPIRETIME scripted → QUEUED
1: EXEC → [1800003600, 1800000068]
3: PEXPIRETIME s → 1800003600000
3: PEXPIRETIME w → 1800003600120
3: TIME → ["1800000030", "106000"]
all replicas are equal
