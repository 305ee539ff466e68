# An effect is never superseded, so a late increment recreates a deleted counter. To delete a
# counter permanently, stop its weak writers first.
# Failure: the counter is 2, or absent.
nodes 3
1: INCR n
run 200ms
isolate 3
3: INCR@causal n
1: DEL n
heal
run 1s
state n
conflicts n
---
1: INCR n → 1
3: INCR@causal n → 2 (tentative)
1: DEL n → 1
n at 1 2 3: "1"
at 1 2 3: no conflicts
