# Failure: node 3 keeps its leaders until the hold of node 2 has ended.
nodes 3 shards=3 settle=1s
load 1
run 3s quietly
disk 2 slow 20ms
run 8s quietly
disk 2 usual
run 2s quietly
disk 3 slow 20ms
run 13s quietly
placement
---
1 leads [metadata 0 2], avoids 3
2 leads [1], avoids 3
3 leads [], avoids 3
