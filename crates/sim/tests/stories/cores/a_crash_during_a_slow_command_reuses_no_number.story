# The second worker of node 1 numbers another write of c, but a slow script keeps it from the WAL.
# Writes of x with higher numbers are acknowledged, and then the node loses power.
# Failure: an acknowledged increment is lost, or Ann's session waits for the write that is lost.
nodes 3 shards=4 cores=2
where b c x
hold replicate-tentative
hold propose-tentative
1: INCR@eventual c
1.lost: INCR@eventual c [later]
1.script: EVAL "return 1" 1 "slow:3s:{b}" [later]
run 10ms
ann@1: INCR@causal x
ann@1: INCR@causal x
crash 1 power
forget
start 1
run 5s quietly
1.new: INCR@eventual c
1.new: INCR@eventual x
await resolved
ann@2: INCR x
ann@2: GET c
---
b is in shard 0, at 1 2 3
c is in shard 1, at 2 3 1
x is in shard 3, at 1 2 3
1: INCR@eventual c → 1 (tentative)
ann@1: INCR@causal x → 1 (tentative)
ann@1: INCR@causal x → 2 (tentative)
1.lost receives INCR@eventual c → the connection is lost
1.script receives EVAL return 1 1 slow:3s:{b} → the connection is lost
1.new: INCR@eventual c → 2 (tentative)
1.new: INCR@eventual x → 3 (tentative)
ann@2: INCR x → 4
ann@2: GET c → "2"
