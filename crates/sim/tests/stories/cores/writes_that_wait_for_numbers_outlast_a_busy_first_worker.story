# The first worker of node 3 passes a pipeline to an idle sibling, and begins a slow script before
# it can grant numbers or extend the pipeline's deadlines. The read delays the script by one turn.
# Failure: a write fails, or the writes take effect in another order.
nodes 3 shards=3 cores=3 port=main
where b x
3: SET@eventual b 1 [later]
3: SET@eventual b 2 [later]
3: SET@eventual b 3 [later]
3.script: GET@eventual b [later]
3.script: EVAL "return 1" 1 "slow:7s:{x}" [later]
run 8s
3: GET b
---
b is in shard 0, at 1 2 3
x is in shard 2, at 3 1 2
3.script receives GET@eventual b → nothing
3 receives SET@eventual b 1 → OK (tentative)
3 receives SET@eventual b 2 → OK (tentative)
3 receives SET@eventual b 3 → OK (tentative)
3.script receives EVAL return 1 1 slow:7s:{x} → 1
3: GET b → "3"
