# The isolated leader appends the write to its log. Falling back to a weaker level could apply it
# twice, so the reply is UNKNOWN. Node 2 reaches no leader and has forwarded nothing, so its write
# can fall back.
# Failure: the counter is 2, or the first write succeeds at causal.
nodes 3
isolate 1
1: WITH n "linearizable;50ms,causal" DO INCR n
run 2s
heal
run 1s
isolate 2
run 1s
2: WITH n "linearizable;50ms,causal" DO INCR n
heal
run 2s
state n
---
1: WITH n linearizable;50ms,causal DO INCR n → UNKNOWN
3 leads in term 2
1 stops leading in term 1
2: WITH n linearizable;50ms,causal DO INCR n → 1 (tentative, causal)
n at 1 2 3: "1"
