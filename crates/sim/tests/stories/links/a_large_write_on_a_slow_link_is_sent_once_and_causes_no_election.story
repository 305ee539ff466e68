# A megabyte occupies these links for longer than an election timeout.
# Failure: a timer sends it again, or a node takes the late heartbeats for a failure.
nodes 3
link all rtt=10ms rate=10Mbit
run 2s
mark
write 1 bytes=1MB
run 2s
at-most elections=0 bytes=2200kB
mark
write 2 bytes=1MB deadline=5s
run 2s
at-most elections=0 bytes=3200kB
mark
write 3 bytes=1MB level=eventual
await resolved
run 2s
at-most elections=0 bytes=4200kB
---
writes at 1: all OK
writes at 2: all OK
writes at 3: all OK
