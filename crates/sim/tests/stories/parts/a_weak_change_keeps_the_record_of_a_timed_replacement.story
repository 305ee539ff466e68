# Failure: node 4's write hides that SET gave the key an expiry, so node 5's write creates a
# permanent key in place of the expired one.
nodes 5 replicas=5
1: SET hits 1
run 1s quietly
isolate 4
isolate 5
run 2s quietly
4: INCR@eventual hits
5: INCR@eventual hits
1: SET hits 10 EX 8
heal
isolate 5
run 4s quietly
1: GET hits
run 6s quietly
heal
await resolved
1: TTL hits
---
1: SET hits 1 → OK
4: INCR@eventual hits → 2 (tentative)
5: INCR@eventual hits → 2 (tentative)
1: SET hits 10 EX 8 → OK
1: GET hits → "11"
1: TTL hits → -2
