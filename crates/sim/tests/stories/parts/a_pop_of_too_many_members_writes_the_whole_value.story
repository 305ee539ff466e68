# Failure: the marks of popped members grow without a limit, or a pop within it discards an addition.
nodes 3
1: EVAL "for i = 1, 4100 do redis.call('ZADD', KEYS[1], i, i) redis.call('ZADD', KEYS[2], i, i) end" 2 "{q}within" "{q}beyond"
run 1s quietly
isolate 3
run 2s quietly
3: ZADD@eventual "{q}within" 0 new
3: ZADD@eventual "{q}beyond" 0 new
1: ZREMRANGEBYSCORE "{q}within" 1 4096
1: ZREMRANGEBYSCORE "{q}beyond" 1 4097
run 2s quietly
heal
await resolved
1: ZSCORE "{q}within" new
1: ZSCORE "{q}beyond" new
---
