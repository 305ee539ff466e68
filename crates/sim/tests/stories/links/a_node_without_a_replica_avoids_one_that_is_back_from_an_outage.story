# Node 4 has no replica and normally reads at node 2, which returns but does not catch up yet.
# Failure: node 2 serves the old value, or is still avoided long after its return.
nodes 4 replicas=3
1: SET k old
4: GET@eventual k [who]
isolate 2
run 5s
1: SET k new
hold append to 2
heal
run 1s
4: GET@eventual k [who]
deliver
run 10s
4: GET@eventual k [who]
---
1: SET k old → OK
4: GET@eventual k → "old" (from 2)
1: SET k new → OK
4: GET@eventual k → "new" (from 3)
4: GET@eventual k → "new" (from 2)
