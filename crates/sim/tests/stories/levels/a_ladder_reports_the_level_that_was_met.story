# A ladder tries the leader first and falls back to the local replica. The reply reports the level
# that was met.
# Failure: the level is not the first one that could be met, or is missing.
nodes 3
1: SET k v
1: WITH k "linearizable;50ms,eventual" DO GET k
run 200ms
isolate 3
3: WITH k "linearizable;50ms,eventual" DO GET k
3: WITH k "linearizable;50ms,causal;20ms,eventual" DO GET k
---
1: SET k v → OK
1: WITH k linearizable;50ms,eventual DO GET k → "v" (linearizable)
3: WITH k linearizable;50ms,eventual DO GET k → "v" (eventual)
3: WITH k linearizable;50ms,causal;20ms,eventual DO GET k → "v" (causal)
