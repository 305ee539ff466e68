# Failure: a worker's pop discards a job that another node has added, or the popped job returns.
nodes 3
1: ZADD jobs 1 a 2 b
run 1s quietly
isolate 3
run 2s quietly
3: ZADD@eventual jobs 9 a 5 c
1: ZPOPMIN jobs
run 2s quietly
heal
await resolved
1: ZRANGE jobs 0 9
---
1: ZADD jobs 1 a 2 b → 2
3: ZADD@eventual jobs 9 a 5 c → 1 (tentative)
1: ZPOPMIN jobs → ["a", Double(1.0)]
1: ZRANGE jobs 0 9 → ["b", "c"]
