# No link reports an error, and the peers do not count as silent yet. The write reaches the log
# within a second, but the frames of its peers were already overdue.
nodes 3
run 1s quietly
hold from 3
hold to 3
1: SET k strong
run 900ms quietly
3: SET@eventual k weak
forget from 3
forget to 3
await resolved
1: GET k
---
1: SET k strong → OK
3: SET@eventual k weak → OK (tentative)
1: GET k → "strong"
