# Node 3 has missed 8 MB, which take more than three seconds on its links.
# Failure: a part of them is sent twice, or the replies to its clients wait behind them.
nodes 3
link 3 rtt=100ms rate=20Mbit
run 2s
isolate 3
run 1s
write 1 keys=400 bytes=20kB
run 1s
mark
heal
run 500ms
load 3 deadline=600ms
run 6s
stop-load
at-most elections=0 bytes=9MB from=1 to=3
equal
---
writes at 1: all OK
3 has installed a snapshot
writes at 3: all OK
all replicas are equal
