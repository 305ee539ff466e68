# Failure: a value counts as born when its shard applies the batch, which is after the reply. An
# expiry that ends in between is then taken for that of an earlier value, and the key stays.
nodes 3 shards=2
run 1s quietly
link all rtt=40ms
3: MSET a 1 b 1
3: PEXPIRE@eventual a 1
3: PEXPIRE@eventual b 1
await resolved
1: MGET a b
---
3: MSET a 1 b 1 → OK
3: PEXPIRE@eventual a 1 → 0 (tentative)
3: PEXPIRE@eventual b 1 → 1 (tentative)
1: MGET a b → [nothing, nothing]
