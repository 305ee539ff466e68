# Failure: an increment of a permanent value outlives the expiring value that had replaced it.
nodes 3
1: SET expired 1
1: SET deleted 1
run 1s quietly
isolate 3
run 2s quietly
3: INCR@eventual expired
3: INCR@eventual deleted
1: SET expired 0 EX 1
1: SET deleted 0 EX 900
1: DEL deleted
run 2s quietly
heal
await resolved
1: EXISTS expired deleted
---
1: SET expired 1 → OK
1: SET deleted 1 → OK
3: INCR@eventual expired → 2 (tentative)
3: INCR@eventual deleted → 2 (tentative)
1: SET expired 0 EX 1 → OK
1: SET deleted 0 EX 900 → OK
1: DEL deleted → 1
1: EXISTS expired deleted → 0
