# Node 3 is the preferred leader of shard 2, but cannot win an election, as with a very slow disk.
# Failure: the shard has an election every second, or node 3 never leads it again.
nodes 3 shards=3 settle=1s
run 3s
hold request-pre-vote-response request-vote-response to 3
elect 1 shard=2
run 30s
---
3 stops leading shard 2 in term 1
1 leads shard 2 in term 2
1 stops leading shard 2 in term 2
2 leads shard 2 in term 4
2 stops leading shard 2 in term 4
2 leads shard 2 in term 6
2 stops leading shard 2 in term 6
2 leads shard 2 in term 8
2 stops leading shard 2 in term 8
2 leads shard 2 in term 10
2 stops leading shard 2 in term 10
1 leads shard 2 in term 12
1 stops leading shard 2 in term 12
2 leads shard 2 in term 14
2 stops leading shard 2 in term 14
1 leads shard 2 in term 16
1 stops leading shard 2 in term 16
2 leads shard 2 in term 18
2 stops leading shard 2 in term 18
2 leads shard 2 in term 20
2 stops leading shard 2 in term 20
2 leads shard 2 in term 22
2 stops leading shard 2 in term 22
2 leads shard 2 in term 24
2 stops leading shard 2 in term 24
1 leads shard 2 in term 26
1 stops leading shard 2 in term 26
2 leads shard 2 in term 28
2 stops leading shard 2 in term 28
2 leads shard 2 in term 30
2 stops leading shard 2 in term 30
2 leads shard 2 in term 32
2 stops leading shard 2 in term 32
2 leads shard 2 in term 34
2 stops leading shard 2 in term 34
1 leads shard 2 in term 36
1 stops leading shard 2 in term 36
2 leads shard 2 in term 38

run 10s
---
ok

forget request-pre-vote-response request-vote-response to 3
run 30s
leaders
---
2 stops leading shard 2 in term 38
3 leads shard 2 in term 39
1 leads shard 0 in term 1
2 leads shard 1 in term 1
3 leads shard 2 in term 39
