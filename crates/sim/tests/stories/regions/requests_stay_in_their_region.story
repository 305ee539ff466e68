# Each of three regions has two nodes, so a node lacks half of the shards.
# Failure: a weak request or a PUBLISH waits for another region.
nodes 6 shards=4 moves=on settle=1s
region us 1 2
region eu 3 4
region ap 5 6
setting voter-regions us eu ap
await settled
1: MSET a 1 b 2 c 3 d 4
link all rtt=200ms
link 1 2 rtt=1ms
link 3 4 rtt=1ms
link 5 6 rtt=1ms
run 10s quietly
voters
mark
5: GET@eventual a
5: GET@eventual b
5: GET@eventual c
5: GET@eventual d
6: SET@eventual a 5
6: SET@eventual b 6
6: SET@eventual c 7
6: SET@eventual d 8
6: PUBLISH news hello
at-most time=100ms
---
1: MSET a 1 b 2 c 3 d 4 → OK
the metadata group is at 1 2 3 4 5; shards: 2 at 1, 2 at 2, 2 at 3, 2 at 4, 2 at 5, 2 at 6
5: GET@eventual a → "1"
5: GET@eventual b → "2"
5: GET@eventual c → "3"
5: GET@eventual d → "4"
6: SET@eventual a 5 → OK (tentative)
6: SET@eventual b 6 → OK (tentative)
6: SET@eventual c 7 → OK (tentative)
6: SET@eventual d 8 → OK (tentative)
6: PUBLISH news hello → 0
