# Node 2 restarts alone with a clock that is 17 s ahead, and writes to a shard with one replica.
# Node 1 does not follow a single node's time, even after that clock has been corrected.
# Failure: node 1 adopts that time, a session that has not seen it is rejected, a write is lost, or
# Ann is still rejected after the clocks have caught up.
nodes 2 shards=2 replicas=1
where x k
1: SET k before
crash all kill
clock 2 ahead 17s
start 2
run 4s
ann@2: SET x ahead
start 1
clock 2 back 17s
run 1s
ann@1: GET@sequential k
ann@1: SET k refused
bob@1: GET k
bob@1: SET k bob
---
x is in shard 1, at 2
k is in shard 0, at 1
1: SET k before → OK
2 leads shard 1 in term 2
ann@2: SET x ahead → OK
1 leads shard 0 in term 2
ann@1: GET@sequential k → BEHIND
ann@1: SET k refused → NOQUORUM
bob@1: GET k → "before"
bob@1: SET k bob → OK

# While its shard is written to, node 2's time runs only a tenth slower than the clocks, so Ann is
# still rejected after more than 17 s.
run 8s
ann@2: SET x second
run 10s
ann@2: SET x third
ann@1: GET@sequential k
---
ann@2: SET x second → OK
ann@2: SET x third → OK
ann@1: GET@sequential k → BEHIND

# Without further writes the clocks pass the newest entry. Node 2 returns to them by itself, and
# Ann can alternate between the shards again.
run 20s
ann@2: GET x
ann@1: GET@sequential k
ann@2: SET x after
ann@1: SET k after
all: GET x
all: GET k
---
time at 2 steps by -12 s
ann@2: GET x → "third"
ann@1: GET@sequential k → "bob"
ann@2: SET x after → OK
ann@1: SET k after → OK
all: 1: GET x → "after"
all: 2: GET x → "after"
all: 1: GET k → "after"
all: 2: GET k → "after"
