# Each node in turn has the slowest disk, and a stall.
# Failure: the leaders follow whichever disk has been fast for a moment.
nodes 3 shards=3 settle=1s
load 1 deadline=10s
run 3s quietly
mark
disk all slow 600ms
disk 1 slow 1200ms
run 8s quietly
disk 1 slow 600ms
disk 2 slow 1200ms
run 8s quietly
at-most elections=0
placement
---
1 leads [metadata 0]
2 leads [1]
3 leads [2]
