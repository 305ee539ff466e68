# Node 2 is elected, but never applies the first entry of its term, and so does not serve.
# Failure: it keeps the leadership, and the shard is unavailable.
nodes 3
1: SET k v
run 1s
hold request-vote-response to 2
elect 2
run 50ms
disk 2 slow 60s
deliver
run 3s
1: GET k
---
1: SET k v → OK
1 stops leading in term 1
2 leads in term 2
2 stops leading in term 2
1 leads in term 3
1: GET k → "v"
