# One worker has three keys that are in use, and the other gets keys that no client reads.
# Failure: each worker evicts a share, so the keys in use disappear.
nodes 1 shards=2 cores=2 memory=100000
1: CONFIG SET maxmemory-policy allkeys-lru
1: MSET b v c v f v
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}0-"
run 100ms
1: TOUCH b c f
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}1-"
run 100ms
1: TOUCH b c f
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}2-"
run 100ms
1: TOUCH b c f
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}3-"
run 100ms
1: TOUCH b c f
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}4-"
run 100ms
1: TOUCH b c f
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}5-"
run 100ms
1: TOUCH b c f
1: EVAL "for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end" 1 "{a}6-"
run 100ms
1: TOUCH b c f
1: EXISTS "{a}0-1"
---
1: CONFIG SET maxmemory-policy allkeys-lru → OK
1: MSET b v c v f v → OK
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}0- → nothing
1: TOUCH b c f → 3
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}1- → nothing
1: TOUCH b c f → 3
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}2- → nothing
1: TOUCH b c f → 3
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}3- → nothing
1: TOUCH b c f → 3
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}4- → nothing
1: TOUCH b c f → 3
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}5- → nothing
1: TOUCH b c f → 3
1: EVAL for i = 1, 20 do redis.call('SET', KEYS[1] .. i, ('x'):rep(1000)) end 1 {a}6- → nothing
1: TOUCH b c f → 3
1: EXISTS {a}0-1 → 0
