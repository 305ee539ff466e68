# All nodes pause for a second. The silence during the pause is no evidence that a peer has failed.
# Failure: the nodes catch up on forty ticks at once, so the leader steps down and the followers
# campaign.
nodes 3 lease=on
1: SET k v
pause all 1s
1: GET k [later]
2: SET k w [later]
run 2s
leaders
---
1: SET k v → OK
1 receives GET k → "v"
2 receives SET k w → OK
1 leads in term 1

# A follower that resumes after two seconds reads the leader's pending messages before it would
# campaign.
pause 2 2s
run 3s
leaders
1: GET k
---
1 leads in term 1
1: GET k → "w"
