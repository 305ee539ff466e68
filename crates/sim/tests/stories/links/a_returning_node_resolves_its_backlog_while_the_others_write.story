# An isolated node accepts weak writes, and then returns over distant, slow links.
# Failure: the backlog floods the links, causes an election, or makes other clients' writes fail.
nodes 3 shards=4
link 1 2 rtt=70ms
link 3 rtt=230ms rate=20Mbit
run 2s
isolate 3
run 3s
await leaders
write 3 keys=5000 level=eventual
load 1
mark
heal
await resolved
stop-load
at-most time=5s elections=0 bytes=6MB
---
3 stops leading shard 2 in term 1
2 leads shard 2 in term 2
writes at 3: all OK
writes at 1: all OK
