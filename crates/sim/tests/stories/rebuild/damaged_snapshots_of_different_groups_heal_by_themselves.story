# Each node loses the snapshot of another shard, and node 1 also that of the metadata. Node 3 has
# unresolved writes in its damaged shard, and loses power again during the repair.
# Failure: a node does not start, a group stays without a quorum, or a write is lost or repeated.
nodes 3 shards=4 cores=2 snapshot=100
3: INCR@causal d
fill 1 keys=40 bytes=1000
fill 1 keys=40 bytes=1001
run 2s quietly
1: INCR b
1: INCR c
3: INCR@causal d
await resolved
isolate 3
3: INCR@causal d
crash all power
heal
disk 1 flip snapshot-0
disk 1 flip snapshot-1
disk 2 flip snapshot-2
disk 3 flip snapshot-3
hold rebuild-wanted from 3
start all
run 2s
deliver rebuild-wanted from 3
run 10ms
crash 3 torn
start 3
run 5s
3: INCR@causal d
await resolved
run 200ms quietly
state b
state c
state d
equal
---
3: INCR@causal d → 1 (tentative)
1: INCR b → 1
1: INCR c → 1
3: INCR@causal d → 2 (tentative)
3: INCR@causal d → 3 (tentative)
1 has a damaged replica of the metadata
1 has a damaged replica shard 0
2 has a damaged replica shard 1
3 has a damaged replica shard 2
1 leads shard 3 in term 2
2 leads shard 2 in term 2
1 leads shard 1 in term 2
3 leads shard 0 in term 2
2 has rebuilt its replica shard 1
1 has rebuilt its replica shard 0
3 has a damaged replica shard 2
1 leads shard 0 in term 3
3 has rebuilt its replica shard 2
3: INCR@causal d → 4 (tentative)
b at 1 2 3: "1"
c at 1 2 3: "1"
d at 1 2 3: "4"
all replicas are equal
