# The disks become slow while the cluster is idle, so no node has measured them.
# Failure: each candidate gives up before the votes are durable.
nodes 3
run 1s
disk 2 slow 400ms
disk 3 slow 400ms
mark
crash 1 power
run 1s
await leaders
write 2 deadline=3s
at-most time=10s
---
writes at 2: all OK
