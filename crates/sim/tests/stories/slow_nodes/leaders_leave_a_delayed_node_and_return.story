# Node 1 leads the sequencer's shard and the metadata group. Its frames take 150 ms each way.
# Failure: it keeps a group, a write fails, a group moves twice, or the leaders return early or never.
nodes 3 shards=6 settle=3s lease=on
run 5s quietly
placement
---
1 leads [metadata 0 3]
2 leads [1 4]
3 leads [2 5]

mark
load 2
link 1 rtt=300ms
run 12s quietly
placement
run 20s quietly
stop-load
at-most elections=3
---
1 leads [], avoids 1
2 leads [metadata 0 1 4], avoids 1
3 leads [2 3 5], avoids 1
writes at 2: all OK

mark
link 1 rtt=2ms
run 25s quietly
at-most elections=0
run 10s quietly
placement
at-most elections=3
---
1 leads [metadata 0 3]
2 leads [1 4]
3 leads [2 5]
