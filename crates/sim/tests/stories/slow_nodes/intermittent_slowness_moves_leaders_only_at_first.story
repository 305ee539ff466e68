# Node 3 is slow for 12 s of every 50 s. Its shard returns once, and the doubled hold then outlasts
# the gaps.
# Failure: the shard moves twice in every period.
nodes 3 shards=3 settle=3s
run 5s quietly
mark
link 3 rtt=300ms
run 12s
link 3 rtt=2ms
run 38s
link 3 rtt=300ms
run 12s
link 3 rtt=2ms
run 38s
link 3 rtt=300ms
run 12s
link 3 rtt=2ms
run 38s
link 3 rtt=300ms
run 12s
link 3 rtt=2ms
run 38s
link 3 rtt=300ms
run 12s
link 3 rtt=2ms
run 38s
at-most elections=3
---
1 leads shard 2 in term 2
3 stops leading shard 2 in term 1
1 stops leading shard 2 in term 2
3 leads shard 2 in term 3
1 leads shard 2 in term 4
3 stops leading shard 2 in term 3

run 20s
---
1 stops leading shard 2 in term 4
3 leads shard 2 in term 5
