# Node 4 is a learner with room for about 90 keys.
# Failure: it takes more, stops the others' writes, or stays behind after the deletion.
nodes 3 spare=1 moves=on
region office 1 2 3
add 4 region=shop memory=100000
await settled
learners
1: MSET k old a 1
fill 1 keys=500 bytes=1000
1: SET k new
write 2 keys=20 level=causal
mark
run 3s quietly
at-most bytes=100kB to=4
4: GET@eventual k
4: GET k
4: SET@eventual other v
4: DEL a
---
learners: 1 at 4
1: MSET k old a 1 → OK
the memory of 4 is full
1: SET k new → OK
writes at 2: all OK
4: GET@eventual k → "old"
4: GET k → "new"
4: SET@eventual other v → OOM
4: DEL a → 1

crash 4 kill
start 4
run 2s quietly
4: GET@eventual k
empty 1 keys=500
run 3s quietly
4: GET@eventual k
equal
---
4: GET@eventual k → "old"
4: GET@eventual k → "new"
all replicas are equal
