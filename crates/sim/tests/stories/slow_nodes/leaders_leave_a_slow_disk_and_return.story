# Failure: node 2 keeps its leaders, or they never return because an idle disk is not measured.
nodes 3 shards=3 settle=1s
load 1
run 3s quietly
disk 2 slow 20ms
run 10s quietly
placement
stop-load
disk 2 usual
run 40s quietly
placement
---
1 leads [metadata 0], avoids 2
2 leads [], avoids 2
3 leads [1 2], avoids 2
writes at 1: all OK
1 leads [metadata 0]
2 leads [1]
3 leads [2]
