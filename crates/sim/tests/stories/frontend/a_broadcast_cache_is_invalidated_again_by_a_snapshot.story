# Other connections may fill the cache of a BCAST client in a partition. Node 3 then catches up by a
# snapshot, which does not show which keys have changed.
# Failure: no invalidation follows the snapshot.
nodes 3 snapshot=20000 port=main
1: SET flag old
run 1s
3: HELLO 3
3: CLIENT TRACKING ON BCAST PREFIX flag
isolate 3
run 2s
---
1: SET flag old → OK
3: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 65539, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3: CLIENT TRACKING ON BCAST PREFIX flag → OK
3 receives ["invalidate", nothing]

3.pool: GET@eventual flag
1: SET flag new
fill 1 keys=200 bytes=1000
run 2s
heal
run 3s
---
3.pool: GET@eventual flag → "old"
1: SET flag new → OK
3 has installed a snapshot
3 receives ["invalidate", nothing]
