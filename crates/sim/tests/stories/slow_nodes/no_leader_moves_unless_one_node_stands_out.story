# All links are slow; then one link; then one node, by little; then one node, for a few seconds.
# Failure: a node is avoided.
nodes 3 shards=3 settle=3s
run 5s quietly
mark
link all rtt=300ms
run 15s
link all rtt=2ms
link 1 3 rtt=300ms
run 15s
link 3 rtt=40ms
run 15s
link 3 rtt=300ms
run 4s
link 3 rtt=2ms
run 10s
placement
at-most elections=0
---
1 leads [metadata 0]
2 leads [1]
3 leads [2]
