# Node 1 has caught up when its link to the leader breaks. The leader then probes it, but only with
# the next entry, and the shard has no writes.
# Failure: node 2 leads until the next write.
nodes 3 settle=5s
crash 1 kill
run 2s
---
2 leads in term 2

start 1
run 1s
cut 1 2
run 1s
heal
run 10s
leaders
---
2 stops leading in term 2
1 leads in term 3
1 leads in term 3
