# Only the isolated leader has its last entry. It restarts, still isolated, and must not apply that
# entry. After healing, node 1 has the longest log, is elected and commits it, although its client
# got no reply. The others are isolated too, so that they elect no leader while node 1 holds its
# clients.
# Failure: "maybe" is visible before a majority has it.
nodes 3
1: SET k v
run 100ms
isolate all
1: SET k maybe [later]
run 10ms
crash 1 kill
start 1
run 30ms
log 1
state k
---
1: SET k v → OK
1 receives SET k maybe → the connection is lost
term 1: SET k v
term 1: SET k maybe, uncommitted
k at 1 2 3: "v"

heal
isolate 3
run 2s
heal
run 1s
state k
---
1 leads in term 2
k at 1 2 3: "maybe"
