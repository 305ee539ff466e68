# The sequencer, node 1, has no replica of c. Direct writes alternate with scripts.
# Failure: each script copies the megabyte.
nodes 5 shards=16 cores=2 settle=1s
run 8s quietly
3: SETBIT "{c}0" 7999999 0
3: BITOP NOT c "{c}0"
run 1s quietly
mark
3: APPEND c y
2: EVAL "local r = redis.call return {r('GETRANGE', 'c', -2, -1), r('APPEND', 'c', 'z'), r('INCR', 'a')}" 2 c a
3: APPEND c y
2: EVAL "local r = redis.call return {r('GETRANGE', 'c', -2, -1), r('APPEND', 'c', 'z'), r('INCR', 'a')}" 2 c a
at-most bytes=60kB
---
3: SETBIT {c}0 7999999 0 → 0
3: BITOP NOT c {c}0 → 1000000
3: APPEND c y → 1000001
2: EVAL local r = redis.call return {r('GETRANGE', 'c', -2, -1), r('APPEND', 'c', 'z'), r('INCR', 'a')} 2 c a → ["\xffy", 1000002, 1]
3: APPEND c y → 1000003
2: EVAL local r = redis.call return {r('GETRANGE', 'c', -2, -1), r('APPEND', 'c', 'z'), r('INCR', 'a')} 2 c a → ["zy", 1000004, 2]
