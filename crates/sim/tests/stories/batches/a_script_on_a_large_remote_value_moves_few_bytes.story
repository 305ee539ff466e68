# The sequencer, node 1, has no replica of c. Direct writes alternate with scripts.
# Failure: each script copies the megabyte.
nodes 5 shards=16 cores=2 settle=1s
run 8s quietly
3: SETBIT "{c}0" 7999999 0
3: BITOP NOT c "{c}0"
run 1s quietly
mark
3: APPEND c y
2: EVAL tail 2 c a "GETRANGE c -2 -1" "APPEND c z" "INCR a"
3: APPEND c y
2: EVAL tail 2 c a "GETRANGE c -2 -1" "APPEND c z" "INCR a"
at-most bytes=60kB
---
3: SETBIT {c}0 7999999 0 → 0
3: BITOP NOT c {c}0 → 1000000
3: APPEND c y → 1000001
2: EVAL tail 2 c a GETRANGE c -2 -1 APPEND c z INCR a → ["\xffy", 1000002, 1]
3: APPEND c y → 1000003
2: EVAL tail 2 c a GETRANGE c -2 -1 APPEND c z INCR a → ["zy", 1000004, 2]
