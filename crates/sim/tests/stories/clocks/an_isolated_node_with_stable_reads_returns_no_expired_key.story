# A causal session makes its sequential reads at the node's cut, which stops in a partition.
# Failure: such a read returns or lists the login after its expiry.
nodes 3 shards=2
3: GET@causal login
await stable-reads
1: SET login ann EX 8
1: SET other stays
run 1s
isolate 3
run 2s quietly
3: GET@sequential login
run 10s quietly
3: GET@sequential login
3: KEYS@sequential "*"
3: GET@sequential other
3: GET@causal login
---
3: GET@causal login → nothing
1: SET login ann EX 8 → OK
1: SET other stays → OK
3: GET@sequential login → "ann"
3: GET@sequential login → BEHIND
3: KEYS@sequential * → BEHIND
3: GET@sequential other → "stays"
3: GET@causal login → nothing
