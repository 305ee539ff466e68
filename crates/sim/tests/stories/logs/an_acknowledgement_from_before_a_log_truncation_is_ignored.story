# Node 3 acknowledges six entries of term 1, but the acknowledgements are delayed. Node 2 becomes
# the leader and truncates node 3's log. Then node 1 leads again and receives the old
# acknowledgements, whose indexes are beyond its new entry.
# Failure: node 1 counts them for the new term and acknowledges a write that only two of five nodes
# have.
nodes 5 replicas=5
1: SET k v
run 100ms
hold append-response from 3 to 1
lose append from 1 to 2
lose append from 1 to 4
lose append from 1 to 5
1.a: SET k first [later]
1.b: SET k first [later]
1.c: SET k first [later]
1.d: SET k first [later]
1.e: SET k first [later]
1.f: SET k first [later]
run 10ms
log 3
---
1: SET k v → OK
term 1: SET k v
term 1: SET k first, uncommitted
term 1: SET k first, uncommitted
term 1: SET k first, uncommitted
term 1: SET k first, uncommitted
term 1: SET k first, uncommitted
term 1: SET k first, uncommitted

overtake
isolate 1
elect 2
run 2s
leaders
log 3
---
2 leads in term 2
1 stops leading in term 1
1.a receives SET k first → UNKNOWN
1.b receives SET k first → UNKNOWN
1.c receives SET k first → UNKNOWN
1.d receives SET k first → UNKNOWN
1.e receives SET k first → UNKNOWN
1.f receives SET k first → UNKNOWN
2 leads in term 2
term 1: SET k v

heal
run 1s
elect 1
leaders
split 1 2 from 3 4 5
1: SET k second [later]
run 5ms
deliver
run 200ms
log 1
---
2 stops leading in term 2
1 leads in term 3
1 leads in term 3
term 1: SET k v
term 2: a no-op in place of a write
term 2: a no-op in place of a write
term 2: a no-op in place of a write
term 2: a no-op in place of a write
term 2: a no-op in place of a write
term 2: a no-op in place of a write
term 3: SET k second, uncommitted

run 2s
heal
run 1s
equal
---
3 leads in term 4
1 stops leading in term 3
1 receives SET k second → UNKNOWN
all replicas are equal
