# The writes of node 3 are applied after its cut, and their histories are compacted. Its next writes
# of those keys must not take them for strong writes, on which they would depend.
# Failure: Ann sees the old values.
nodes 3 shards=2 memory=2000000
setting stable-reads on
1: SET a 1
fill 1 keys=300 bytes=1
run 1s quietly
hold append from 2 to 3
3: SET@eventual b old
3: SET@eventual "{b}expired" old PX 100
run 200ms quietly
empty 1 keys=300
run 50ms quietly
isolate 3
run 1s quietly
3: SET@eventual b new
3: SET@eventual "{b}expired" new
ann@3: GET@causal b
ann@3: GET@causal "{b}expired"
ann@3: GET@causal a
---
1: SET a 1 → OK
3: SET@eventual b old → OK (tentative)
3: SET@eventual {b}expired old PX 100 → OK (tentative)
3: SET@eventual b new → OK (tentative)
3: SET@eventual {b}expired new → OK (tentative)
ann@3: GET@causal b → "new" (tentative)
ann@3: GET@causal {b}expired → "new" (tentative)
ann@3: GET@causal a → "1"
