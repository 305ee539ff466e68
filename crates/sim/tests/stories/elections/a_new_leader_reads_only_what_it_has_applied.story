# A write commits just before the leader goes silent. The next leader has it in its log but has not
# learned that it is committed. Two reads wait for that leader.
# Failure: a read returns "old".
nodes 3
1: SET k old
run 100ms
hold append from 1 to 3
1: SET k new
lose all from 1
2: GET k [later]
3: GET k [later]
elect 2
run 2s
leaders
---
1: SET k old → OK
1: SET k new → OK
1 stops leading in term 1
2 leads in term 2
2 receives GET k → "new"
3 receives GET k → "new"
2 leads in term 2
