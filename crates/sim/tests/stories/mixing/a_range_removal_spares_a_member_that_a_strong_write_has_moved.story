# Failure: a sweep removes a member because the lagging replica still has its old score. Either
# order of the two writes would keep it.
nodes 3
3: ZADD z 1 alive 1 dead
run 1s quietly
hold append to 3
3: ZADD z 9 alive
3: ZREMRANGEBYSCORE@eventual z 0 5
deliver
await resolved
1: ZRANGE z 0 9
---
3: ZADD z 1 alive 1 dead → 2
3: ZADD z 9 alive → 0
3: ZREMRANGEBYSCORE@eventual z 0 5 → 2 (tentative)
1: ZRANGE z 0 9 → ["alive"]
