# All clocks are two hours ahead for seven seconds. One transaction runs before the correction, and
# one after it.
# Failure: the retry of the first takes its seconds for milliseconds.
nodes 3
clock all ahead 7200s
run 7s quietly
1: WITH k linearizable ID "ann:1" DO MULTI 5 SET k v EX 100 2 TTL k
clock all back 7200s
run 1s quietly
2: WITH k linearizable ID "ann:1" DO MULTI 5 SET k v EX 100 2 TTL k
2: WITH k linearizable ID "ann:2" DO MULTI 5 SET k v EX 100 2 TTL k 2 PTTL k
---
1: WITH k linearizable ID ann:1 DO MULTI 5 SET k v EX 100 2 TTL k → [OK, 100]
2: WITH k linearizable ID ann:1 DO MULTI 5 SET k v EX 100 2 TTL k → [OK, 100]
2: WITH k linearizable ID ann:2 DO MULTI 5 SET k v EX 100 2 TTL k 2 PTTL k → [OK, 100, 100000]
