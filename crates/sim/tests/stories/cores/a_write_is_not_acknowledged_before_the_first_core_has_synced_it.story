# The second core has the only shard and passes its WAL records to the first. Power fails before the
# first core has fsynced them.
# Failure: a write returns OK but is lost after the restart.
nodes 1 cores=2
1: SET k old
disk 1 slow 300ms
1: SET k new [later]
run 100ms
crash 1 power
disk 1 usual
start 1
run 2s
1: GET k
---
1: SET k old → OK
1 receives SET k new → the connection is lost
1 leads in term 2
1: GET k → "old"
