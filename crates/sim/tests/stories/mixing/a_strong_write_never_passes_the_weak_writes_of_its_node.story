# Failure: a strong write takes effect before a weak one that its node has acknowledged earlier, or
# a write of another key waits. A ladder that ends at a weak level must step down and keep the order.
nodes 3 port=main
run 1s quietly
hold replicate-tentative propose-tentative from 3
3: RPUSH@eventual q weak
3.b: RPUSH q first
3.c: RPUSH other first
3.d: WITH q "linearizable;100ms,eventual" DO RPUSH q ladder
---
3: RPUSH@eventual q weak → 1 (tentative)
3.b: RPUSH q first → RETRY
3.c: RPUSH other first → 1
3.d: WITH q linearizable;100ms,eventual DO RPUSH q ladder → 2 (tentative, eventual)

deliver
await resolved
3: RPUSH q last
1: LRANGE q 0 9
---
3: RPUSH q last → 3
1: LRANGE q 0 9 → ["weak", "ladder", "last"]
