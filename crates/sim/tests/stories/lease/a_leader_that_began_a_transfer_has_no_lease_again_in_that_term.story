# Node 2 transfers leadership back to node 1, but its message is delayed. It receives nothing more
# from node 1, aborts the transfer and remains the leader. When the message arrives, node 1 forces
# an election, and node 3 votes for it despite having a leader. So node 2 must not use a lease again
# in this term.
# Failure: node 2 returns "old" after node 1 has become the leader and written "new".
nodes 3 lease=on settle=1s
crash 1 kill
run 3s
hold timeout-now from 2 to 1
2: SET k old
start 1
run 1600ms
held
lose all from 1 to 2
run 1300ms
leaders
---
2 leads in term 2
2: SET k old → OK
2 to 1: timeout-now
2 leads in term 2

# In any other term, the quorum round for this read would grant a lease. Afterwards node 2 receives
# nothing more.
2: WITH k linearizable DEADLINE 500 DO GET k
hold all from 3 to 2
deliver timeout-now from 2 to 1
run 20ms
leaders
1: SET k new
2: WITH k linearizable DEADLINE 100 DO GET k
---
2: WITH k linearizable DEADLINE 500 DO GET k → "old"
1 leads in term 3
1 leads in term 3; 2 leads in term 2
1: SET k new → OK
2: WITH k linearizable DEADLINE 100 DO GET k → NOQUORUM
