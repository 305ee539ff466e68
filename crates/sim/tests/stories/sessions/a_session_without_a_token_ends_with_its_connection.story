# Each connection is one session, unless the client carries a token. Node 2 crashes. A client that
# reconnects without a token starts a new session and may see older data; Ann, who has a token, must
# not.
# Failure: Ann's read returns nothing.
nodes 3
hold replicate-tentative from 2
hold append to 3
2: SET@causal k v
ann@2: SET@causal l w
crash 2 kill
3: GET@causal k
ann@3: GET@causal l
---
2: SET@causal k v → OK (tentative)
ann@2: SET@causal l w → OK (tentative)
3: GET@causal k → nothing
ann@3: GET@causal l → BEHIND
