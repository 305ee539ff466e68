# A client sends tokens that the cluster did not issue.
# Failure: a node accepts one, and waits for or reports writes that never existed.
nodes 3
1: WITH k causal AFTER "not-a-token" DO GET k
1: WITH k causal AFTER "AQUFBQUFBQUFAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA" DO GET k
---
1: WITH k causal AFTER not-a-token DO GET k → INVALID
1: WITH k causal AFTER AQUFBQUFBQUFAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA DO GET k → INVALID
