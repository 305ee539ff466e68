# Failure: the marks of popped members grow without a limit, or a pop within it discards an addition.
nodes 3
1: EVAL "local t = {} for i = 1, 8200 do t[i] = math.ceil(i / 2) end for _, key in ipairs(KEYS) do redis.call('ZADD', key, unpack(t, 1, 4100)) redis.call('ZADD', key, unpack(t, 4101)) end" 2 "{q}within" "{q}beyond"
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
1: EVAL local t = {} for i = 1, 8200 do t[i] = math.ceil(i / 2) end for _, key in ipairs(KEYS) do redis.call('ZADD', key, unpack(t, 1, 4100)) redis.call('ZADD', key, unpack(t, 4101)) end 2 {q}within {q}beyond → nothing
3: ZADD@eventual {q}within 0 new → 1 (tentative)
3: ZADD@eventual {q}beyond 0 new → 1 (tentative)
1: ZREMRANGEBYSCORE {q}within 1 4096 → 4096
1: ZREMRANGEBYSCORE {q}beyond 1 4097 → 4097
1: ZSCORE {q}within new → Double(0.0)
1: ZSCORE {q}beyond new → nothing
