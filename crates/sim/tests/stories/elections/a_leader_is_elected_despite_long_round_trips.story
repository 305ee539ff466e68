# A vote takes longer to arrive than the shortest election timeout. The shard and the metadata group
# each need one election.
# Failure: each candidate gives up before its votes arrive.
nodes 3
link all rtt=600ms
run 4s
mark
crash 1 power
run 1s
await leaders
write 2 deadline=3s
at-most time=10s elections=2
---
1 stops leading in term 1
1 leads in term 3
writes at 2: all OK
