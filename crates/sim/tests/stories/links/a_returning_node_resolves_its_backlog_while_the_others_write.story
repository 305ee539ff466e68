# An isolated node accepts weak writes, and then returns over links with a rate.
# Failure: the backlog floods the links, causes an election, or makes other clients' writes fail.
nodes 3
link all rtt=10ms rate=100Mbit
isolate 3
run 1s
write 3 keys=500 level=eventual
load 1
mark
heal
await resolved
stop-load
at-most time=5s elections=0 bytes=1MB
await leaders
---
writes at 3: all OK
writes at 1: all OK
