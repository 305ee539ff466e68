# Node 3 misses no change when the leadership is transferred, or the leader fails.
# Failure: node 3 sends an invalidation before the write.
nodes 3 shards=2 idle=4 port=main
1: SET flag old
3: HELLO 3
3: CLIENT TRACKING ON
3: GET flag
3.broadcast: HELLO 3
3.broadcast: CLIENT TRACKING ON BCAST
run 5s
stop 1
run 3s
start 1
run 3s
leaders
crash 2 power
run 5s
---
1: SET flag old → OK
3: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 65539, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3: CLIENT TRACKING ON → OK
3: GET flag → "old"
3.broadcast: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 131075, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3.broadcast: CLIENT TRACKING ON BCAST → OK
1 stops leading shard 0 in term 1
3 leads shard 0 in term 2
1 has stopped
3 leads shard 0 in term 2
2 leads shard 1 in term 1
1 leads shard 1 in term 2

1: SET flag new
run 1s
---
1: SET flag new → OK
3 receives ["invalidate", ["flag"]]
3.broadcast receives ["invalidate", ["flag"]]
