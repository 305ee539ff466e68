# Failure: a command that has waited for weak writes at its strong step is sent to the sequencer at
# its weak step.
nodes 3 shards=2
run 1s quietly
isolate 3
run 2s quietly
3: CONSISTENCY "linearizable;100ms,causal"
3: MSET a 1 b 1
3: MSET a 2 b 2
heal
await resolved
1: MGET a b
---
3: CONSISTENCY linearizable;100ms,causal → OK
3: MSET a 1 b 1 → OK (tentative)
3: MSET a 2 b 2 → OK (tentative)
1: MGET a b → ["2", "2"]
