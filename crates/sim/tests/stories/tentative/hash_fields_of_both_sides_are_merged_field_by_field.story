# Fields are arbitrated separately: different fields are all kept, and for the same field the newer
# write wins.
# Failure: a field is missing, or the name is "old".
nodes 3
isolate 3
3: HSET@causal h name old colour red
run 10ms
1: HSET@causal h name new size 7
heal
run 1s
state h
conflicts h
equal
---
3: HSET@causal h name old colour red → 2 (tentative)
1: HSET@causal h name new size 7 → 2 (tentative)
h at 1 2 3: {"name": "new", "size": "7", "colour": "red"}
at 1 2 3: n3:1 HSET "name" "old" lost to the newer n1:1
all replicas are equal
