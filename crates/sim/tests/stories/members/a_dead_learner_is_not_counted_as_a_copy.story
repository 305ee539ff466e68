# With two nodes, a shard has one voter and one learner. A commit proves only the voter's copy.
# Failure: ACKS 2 returns OK, or WAIT returns 1, while the learner is down.
nodes 1 spare=1 replicas=3 moves=on
add 2
await settled
1.idle: WAIT 1 500
1: WITH k causal ACKS 2 DO SET k 1
1: SET x 1
1: WAIT 1 500
crash 2 kill
1.idle: WAIT 1 500
1: WITH k causal ACKS 2 DO SET k 2
1: SET x 2
1: WAIT 1 500
start 2
run 2s
1: WAIT 1 500
1: WITH k causal ACKS 2 DO SET k 3
---
1.idle: WAIT 1 500 → 1
1: WITH k causal ACKS 2 DO SET k 1 → OK (tentative)
1: SET x 1 → OK
1: WAIT 1 500 → 1
1.idle: WAIT 1 500 → 0
1: WITH k causal ACKS 2 DO SET k 2 → UNKNOWN
1: SET x 2 → OK
1: WAIT 1 500 → 0
1: WAIT 1 500 → 1
1: WITH k causal ACKS 2 DO SET k 3 → OK (tentative)
