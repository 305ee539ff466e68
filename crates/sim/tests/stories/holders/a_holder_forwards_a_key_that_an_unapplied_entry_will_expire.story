# The leader's clock jumps ahead, so a write of another key expires k. The holder has that entry, but
# has not applied it, and has had no grant since the jump.
# Failure: node 2 returns the value after node 1 has returned nil.
nodes 3 lease=forced
1: SET k old PX 400
2: GET k
run 100ms
2: GET k [who]
disk 2 slow 200ms
lose announce leases-granted to 2
clock 1 ahead 350ms
1: SET other v
1: GET k
2: GET k
---
1: SET k old PX 400 → OK
2: GET k → "old"
2: GET k → "old" (from 2)
1: SET other v → OK
1: GET k → nothing
2: GET k → nothing
