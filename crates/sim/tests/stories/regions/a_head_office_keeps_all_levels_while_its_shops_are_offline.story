# Three nodes are the head office. Five shops join, and then all go offline.
# Failure: a shop gets a vote or loses its replicas, a request fails, or a sale is lost.
nodes 3 spare=5 shards=2 moves=on settle=1s
region office 1 2 3
add 4 region=a
add 5 region=b
add 6 region=c
add 7 region=d
add 8 region=e
await settled
setting replace-after 2s
setting stable-reads on
1: SET sold 0
run 2s quietly
voters
learners
---
1: SET sold 0 → OK
the metadata group is at 1 2 3; shards: 2 at 1, 2 at 2, 2 at 3
learners: 2 at 4, 2 at 5, 2 at 6, 2 at 7, 2 at 8

split 1 2 3 from 4 5 6 7 8
isolate 4
run 10s quietly
1: MSET a 1 b 2
2: MGET a b
3: GET@sequential a
4: INCR@causal sold
5: INCR@causal sold
crash 4 power
start 4
run 5s quietly
4: INCR@causal sold
4: GET sold
setting replace-after 3s
await settled
learners
---
1: MSET a 1 b 2 → OK
2: MGET a b → ["1", "2"]
3: GET@sequential a → "1"
4: INCR@causal sold → 1 (tentative)
5: INCR@causal sold → 1 (tentative)
4: INCR@causal sold → 2 (tentative)
4: GET sold → NOQUORUM
learners: 2 at 4, 2 at 5, 2 at 6, 2 at 7, 2 at 8

heal
await resolved
run 5s quietly
1: GET sold
8: GET@eventual sold
equal
---
1: GET sold → "3"
8: GET@eventual sold → "3"
all replicas are equal
