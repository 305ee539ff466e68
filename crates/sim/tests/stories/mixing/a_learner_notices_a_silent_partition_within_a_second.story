# A learner has no election timeout. Failure: its write overwrites the majority's.
nodes 3 spare=1 moves=on settle=1s
region office 1 2 3
add 4 region=shop
await settled
run 2s quietly
learners
hold from 4
hold to 4
1: SET k strong
run 900ms quietly
4: SET@eventual k weak
forget from 4
forget to 4
await resolved
1: GET k
---
learners: 1 at 4
1: SET k strong → OK
4: SET@eventual k weak → OK (tentative)
1: GET k → "strong"
