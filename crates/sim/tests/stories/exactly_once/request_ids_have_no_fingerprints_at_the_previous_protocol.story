# A node of the previous release could not read a fingerprint, and would repeat the first reply.
# Failure: the second write is rejected.
nodes 3 protocol=16
1: WITH order linearizable ID "shop:1" DO SET order pending
2: WITH order linearizable ID "shop:1" DO SET order paid
2: GET order
---
1: WITH order linearizable ID shop:1 DO SET order pending → OK
2: WITH order linearizable ID shop:1 DO SET order paid → OK
2: GET order → "pending"
