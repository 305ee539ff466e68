# The total order spans all shards. Ann writes x in shard 1 and then k in shard 0. Bob reads k at
# node 3, which lacks x, and must not read an older x afterwards.
# Failure: he reads "2" and then nothing.
nodes 3 shards=2
where x k
hold append from 2 to 3
ann@1: SET x 1
ann@1: SET k 2
run 100ms
carol@3: GET@sequential x
bob@3: GET@sequential k
bob@3: GET@sequential x [later]
run 100ms
deliver
run 200ms
---
x is in shard 1, at 2 3 1
k is in shard 0, at 1 2 3
ann@1: SET x 1 → OK
ann@1: SET k 2 → OK
carol@3: GET@sequential x → nothing
bob@3: GET@sequential k → "2"
bob@3 receives GET@sequential x → "1"
