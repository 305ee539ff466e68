# Failure: the deletion returns UNKNOWN, the deleted user still logs in at node 3, or its clients
# read the state from before the fault.
nodes 3 settle=1s
1: ACL SETUSER former on nopass allcommands allkeys
1: SET price old
run 1s
disk 3 slow 60s
1: SET price new
1: ACL DELUSER former
3.b: AUTH former anything
run 6s
3: GET@eventual price
3: SET@causal price newer
3: GET@causal price
---
1: ACL SETUSER former on nopass allcommands allkeys → OK
1: SET price old → OK
1: SET price new → OK
1: ACL DELUSER former → 1
3.b: AUTH former anything → WRONGPASS invalid username-password pair or user is disabled.
3: GET@eventual price → "new"
3: SET@causal price newer → OK (tentative)
3: GET@causal price → "newer"
