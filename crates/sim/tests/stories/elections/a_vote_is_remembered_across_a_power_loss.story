# Nodes 2 and 3 campaign in the same term. Node 1 votes for node 2, loses power before the vote
# arrives, and then receives node 3's request.
# Failure: node 1 votes again, so nodes 2 and 3 both lead in one term and their logs diverge.
nodes 3
run 100ms
hold request-vote
hold request-vote-response
elect 2
elect 3
held
---
2 to 1: request-vote
2 to 3: request-vote
3 to 1: request-vote
3 to 2: request-vote

deliver request-vote from 2 to 1
held
crash 1 power
start 1
run 50ms
---
1 stops leading in term 1
1 to 2: request-vote-response
2 to 3: request-vote
3 to 1: request-vote
3 to 2: request-vote

deliver request-vote from 3 to 1
run 20ms
held
deliver request-vote-response
run 1ms
leaders
deliver
run 1s
leaders
---
1 to 2: request-vote-response
1 to 3: request-vote-response
2 to 3: request-vote
3 to 2: request-vote
2 leads in term 2
2 leads in term 2
2 leads in term 2
