# Node 3 cannot learn of changes while it is isolated. Only `unused` has nothing in its cache.
# Failure: no invalidation arrives before the partition heals, or a later read stays in a cache.
nodes 3 shards=2 cores=2 port=main
1: SET flag old
3.plain: HELLO 3
3.plain: CLIENT TRACKING ON
3.plain: GET flag
3.named: HELLO 3
3.named: CLIENT TRACKING ON OPTIN
3.named: CLIENT CACHING YES
3.named: GET@sequential flag
3.unused: HELLO 3
3.unused: CLIENT TRACKING ON OPTIN
3.unused: GET flag
3.broadcast: HELLO 3
3.broadcast: CLIENT TRACKING ON BCAST PREFIX f
run 10s
---
1: SET flag old → OK
3.plain: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 131075, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3.plain: CLIENT TRACKING ON → OK
3.plain: GET flag → "old"
3.named: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 262147, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3.named: CLIENT TRACKING ON OPTIN → OK
3.named: CLIENT CACHING YES → OK
3.named: GET@sequential flag → "old"
3.unused: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 393219, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3.unused: CLIENT TRACKING ON OPTIN → OK
3.unused: GET flag → "old"
3.broadcast: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 524291, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3.broadcast: CLIENT TRACKING ON BCAST PREFIX f → OK

isolate 3
run 2s
1: SET flag new
run 10s
---
3.plain receives ["invalidate", nothing]
3.named receives ["invalidate", nothing]
3.broadcast receives ["invalidate", nothing]
1: SET flag new → OK

3.named: CLIENT CACHING YES
3.named: GET@eventual flag
3.unused: GET@eventual flag
3.broadcast: GET@eventual flag
3.broadcast: GET@eventual other
run 1s
---
3.named: CLIENT CACHING YES → OK
3.named: GET@eventual flag → "old"
3.unused: GET@eventual flag → "old"
3.broadcast: GET@eventual flag → "old"
3.broadcast: GET@eventual other → nothing
3.named receives ["invalidate", ["flag"]]
3.broadcast receives ["invalidate", ["flag"]]

heal
run 3s
3.plain: GET flag
run 1s
---
3.broadcast receives ["invalidate", ["flag"]]
3.plain: GET flag → "new"
