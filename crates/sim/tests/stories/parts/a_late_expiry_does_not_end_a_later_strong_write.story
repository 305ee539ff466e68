# Failure: a deadline that passed during a partition deletes what the majority wrote after it.
nodes 3
1: HSET cart tea 1
run 1s quietly
isolate 3
run 2s quietly
3: EXPIRE@eventual cart 2
run 3s quietly
1: HSET cart milk 1
run 2s quietly
heal
await resolved
1: HLEN cart
1: TTL cart
---
1: HSET cart tea 1 → 1
3: EXPIRE@eventual cart 2 → 1 (tentative)
1: HSET cart milk 1 → 1
1: HLEN cart → 2
1: TTL cart → -1
