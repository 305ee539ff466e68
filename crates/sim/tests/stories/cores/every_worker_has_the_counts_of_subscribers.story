# Scripts run on the second workers of nodes 1 and 2, which share their first worker's counts.
# Failure: a script or a confirmation has a wrong count, also after a transaction is rolled back.
nodes 3 shards=4 cores=2
where b c
1.ann: HELLO 3
1.ann: SUBSCRIBE news
1.ann: SUBSCRIBE news
1.ann: PSUBSCRIBE "n*"
1.ann: SSUBSCRIBE news
3: EVAL "return redis.call('PUBSUB', 'NUMSUB', 'news')" 1 b
3: EVAL "return redis.call('PUBSUB', 'NUMPAT')" 1 c
1.ann: WATCH b
3: SET b 1
1.ann: MULTI
1.ann: UNSUBSCRIBE news
1.ann: SUBSCRIBE sport
1.ann: EXEC
1.ann: PUNSUBSCRIBE
run 10ms
3: EVAL "return redis.call('PUBSUB', 'CHANNELS')" 1 c
3: PUBSUB NUMPAT
crash 1 kill
run 4s quietly
3: EVAL "return redis.call('PUBSUB', 'CHANNELS')" 1 c
---
b is in shard 0, at 1 2 3
c is in shard 1, at 2 3 1
1.ann: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 131073, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
1.ann: SUBSCRIBE news → ["subscribe", "news", 1]
1.ann: SUBSCRIBE news → ["subscribe", "news", 1]
1.ann: PSUBSCRIBE n* → ["psubscribe", "n*", 2]
1.ann: SSUBSCRIBE news → ["ssubscribe", "news", 1]
3: EVAL return redis.call('PUBSUB', 'NUMSUB', 'news') 1 b → ["news", 1]
3: EVAL return redis.call('PUBSUB', 'NUMPAT') 1 c → 1
1.ann: WATCH b → OK
3: SET b 1 → OK
1.ann: MULTI → OK
1.ann: UNSUBSCRIBE news → QUEUED
1.ann: SUBSCRIBE sport → QUEUED
1.ann: EXEC → nothing
1.ann: PUNSUBSCRIBE → ["punsubscribe", "n*", 1]
3: EVAL return redis.call('PUBSUB', 'CHANNELS') 1 c → ["news"]
3: PUBSUB NUMPAT → 0
3: EVAL return redis.call('PUBSUB', 'CHANNELS') 1 c → []
