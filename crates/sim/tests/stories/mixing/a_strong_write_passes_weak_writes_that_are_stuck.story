# Failure: a strong write fails although it has a quorum, or the next one waits in vain again. A
# ladder that ends at a weak level must keep the order instead.
nodes 3 port=main
run 1s quietly
hold replicate-tentative propose-tentative from 3
3: RPUSH@eventual q weak
3.b: RPUSH q first [later]
run 900ms
---
ok

run 200ms
mark
3.c: RPUSH q second
at-most time=20ms
3.d: WITH q "linearizable;100ms,eventual" DO RPUSH q ladder
---
ok

deliver
await resolved
1: LRANGE q 0 9
---
ok
