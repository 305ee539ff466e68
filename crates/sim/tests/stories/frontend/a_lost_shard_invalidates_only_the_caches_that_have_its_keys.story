# Node 1 keeps the majority, but loses the only replica of the shard of `a`.
# Failure: `lost` keeps its cache, or `kept` is invalidated.
nodes 3 shards=3 replicas=1
where a c
1.lost: HELLO 3
1.lost: CLIENT TRACKING ON
1.kept: HELLO 3
1.kept: CLIENT TRACKING ON
run 1s
1.lost: GET a
1.kept: GET c
run 1s
---
a is in shard 2, at 3
c is in shard 1, at 2
1.lost: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 65537, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
1.lost: CLIENT TRACKING ON → OK
1.kept: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 131073, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
1.kept: CLIENT TRACKING ON → OK
1.lost: GET a → nothing
1.kept: GET c → nothing

isolate 3
run 5s
1.kept: GET c
run 1s
---
1.lost receives ["invalidate", nothing]
1.kept: GET c → nothing
