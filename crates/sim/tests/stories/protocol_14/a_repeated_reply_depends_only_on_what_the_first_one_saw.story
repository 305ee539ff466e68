# Release c26d711 recorded this output, and a held cluster must reproduce it.
# Node 3's second weak write is resolved, but its first is not. Ann's write sees neither, and Bob's
# sees the second. Each write is retried in a new session.
# Failure: Carol waits for node 3's writes, or Dave does not.
nodes 3 shards=2 protocol=14
hold replicate-tentative to 1
hold propose-tentative to 1
3: SET@causal k 1
3: SET@causal "{x}weak" 1
run 100ms
ann@2: WITH x linearizable ID "ann:1" DO INCR x
bob@2: WITH "{x}weak" linearizable ID "bob:1" DO INCR "{x}weak"
carol@2: WITH x linearizable ID "ann:1" DO INCR x
dave@2: WITH "{x}weak" linearizable ID "bob:1" DO INCR "{x}weak"
carol@2: SET x 5
dave@2: SET x 6
---
3: SET@causal k 1 → OK (tentative)
3: SET@causal {x}weak 1 → OK (tentative)
ann@2: WITH x linearizable ID ann:1 DO INCR x → 1
bob@2: WITH {x}weak linearizable ID bob:1 DO INCR {x}weak → 2
carol@2: WITH x linearizable ID ann:1 DO INCR x → 1
dave@2: WITH {x}weak linearizable ID bob:1 DO INCR {x}weak → 2
carol@2: SET x 5 → OK
dave@2: SET x 6 → NOQUORUM
