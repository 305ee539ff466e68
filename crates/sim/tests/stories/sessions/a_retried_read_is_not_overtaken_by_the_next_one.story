# A connection pipelines two reads. The first is lost on its way to the leader and retried. The
# second is served meanwhile, before a write, so its result is stale by the time its turn comes.
# Failure: the first returns "new" and the second "old".
nodes 3
1: SET k old
hold "forward-read: everything" from 2 to 1
2: GET k [later]
run 5ms
forget "forward-read: everything" from 2 to 1
2: GET k [later]
run 50ms
1: SET k new
run 1s
---
1: SET k old → OK
1: SET k new → OK
2 receives GET k → "new"
2 receives GET k → "new"
