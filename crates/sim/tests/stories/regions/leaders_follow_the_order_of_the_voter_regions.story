# Leaders are in us. They move to eu when us is lost, and return once it has been back for 30 s.
# Failure: a distant node counts as slow, writes pause for over 5 s, or leaders return too early.
nodes 3 shards=4 moves=on settle=1s lease=on
link 1 2 rtt=70ms
link 1 3 rtt=300ms
link 2 3 rtt=350ms
region us 1
region eu 2
region ap 3
setting voter-regions us eu ap
run 15s quietly
placement
2: SET k before
---
1 leads [metadata 0 1 2 3]
2 leads []
3 leads []
2: SET k before → OK

isolate 1
mark
2: WITH other linearizable DEADLINE 5000 DO SET other after
2: WITH k linearizable DEADLINE 5000 DO GET k
at-most time=5s
run 15s quietly
heal
run 20s quietly
placement
---
2: WITH other linearizable DEADLINE 5000 DO SET other after → OK
2: WITH k linearizable DEADLINE 5000 DO GET k → "before"
1 stops leading shard 0 in term 1
1 stops leading shard 1 in term 2
1 stops leading shard 2 in term 2
1 stops leading shard 3 in term 1
2 leads shard 2 in term 3
2 leads shard 1 in term 3
2 leads shard 0 in term 2
2 leads shard 3 in term 2
1 leads []
2 leads [metadata 0 1 2 3]
3 leads []

run 20s quietly
placement
---
1 leads [metadata 0 1 2 3]
2 leads []
3 leads []
