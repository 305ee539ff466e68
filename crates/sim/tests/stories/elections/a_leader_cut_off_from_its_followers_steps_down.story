# Check quorum: a leader that receives nothing from a majority for an election timeout steps down,
# so clients do not wait on a node that cannot commit.
# Failure: two nodes still consider themselves the leader seconds after the partition.
nodes 3
isolate 1
run 2s
leaders
---
3 leads in term 2
1 stops leading in term 1
3 leads in term 2
