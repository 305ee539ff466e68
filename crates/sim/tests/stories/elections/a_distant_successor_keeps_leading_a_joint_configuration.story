# The only voter is replaced, so node 2 needs the outgoing voter until it leaves the joint
# configuration.
# Failure: node 2's timeout ignores that voter, and it steps down after every election.
nodes 2 replicas=1
link all rtt=600ms
run 4s
mark
move 1 to 2
run 30s
at-most elections=2
write 2 deadline=3s
---
2 is assigned a replica
2 has rebuilt its replica
1 stops leading in term 1
2 leads in term 2
1 has no replica any more
writes at 2: all OK
