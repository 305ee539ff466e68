# Each node loses its disk and returns empty at its address. The next one fails as soon as the
# replacement is ready.
# Failure: a group loses its quorum, a key is lost, or a ready node does not vote.
nodes 3 spare=3 shards=8 moves=on cores=2
1: MSET a 1 b 2 c 3 d 4
crash 3 power
add 4 at=3
await ready 4
crash 2 power
4: WITH a linearizable DEADLINE 5000 DO INCR a
add 5 at=2
await ready 5
crash 1 power
5: WITH b linearizable DEADLINE 5000 DO INCR b
add 6 at=1
await ready 6
await settled
voters
6: MGET a b c d
---
1: MSET a 1 b 2 c 3 d 4 → OK
4: WITH a linearizable DEADLINE 5000 DO INCR a → 2
5: WITH b linearizable DEADLINE 5000 DO INCR b → 3
the metadata group is at 4 5 6; shards: 8 at 4, 8 at 5, 8 at 6
6: MGET a b c d → ["2", "3", "3", "4"]

# Half of the members have been replaced. The clocks of the others still form a majority.
clock 6 ahead 60s
run 3s
---
6 finds the clock of 6 wrong
5 finds the clock of 6 wrong
4 finds the clock of 6 wrong

# The new nodes tolerate a failure.
clock 6 back 60s
crash 4 power
await ready 5
await settled
5: MGET a b c d
---
No reply from node 4, which affects 8 shards and the metadata group. Start it, replace it, or remove it with `quartet remove NODE --force`.
5: MGET a b c d → ["2", "3", "3", "4"]
