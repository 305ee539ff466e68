# Failure: a write overtakes its node's hint when the partition heals, or a key stays hinted
# although its shard is reachable.
nodes 5
run 1s quietly
isolate 5
run 1s quietly
5: RPUSH@eventual a 1
5: RPUSH@eventual b 1
5: RPUSH@eventual c 1
hold hand-off-hints
heal
run 500ms quietly
---
5: RPUSH@eventual a 1 → 1 (tentative)
5: RPUSH@eventual b 1 → 1 (tentative)
5: RPUSH@eventual c 1 → 1 (tentative)

5.a: RPUSH@eventual a 2 [later]
5.b: RPUSH@causal b 2 [later]
5.c: RPUSH c 2 [later]
5.d: RPUSH@eventual other 1
run 200ms
---
5.d: RPUSH@eventual other 1 → 1 (tentative)

deliver
run 300ms
1: LRANGE a 0 9
1: LRANGE b 0 9
1: LRANGE c 0 9
---
5.a receives RPUSH@eventual a 2 → 2 (tentative)
5.c receives RPUSH c 2 → 2
5.b receives RPUSH@causal b 2 → 2 (tentative)
1: LRANGE a 0 9 → ["1", "2"]
1: LRANGE b 0 9 → ["1", "2"]
1: LRANGE c 0 9 → ["1", "2"]
