# Failure: a strong write fails although it has a quorum, or the next one waits in vain again. A
# ladder that ends at a weak level must keep the order instead.
nodes 3 port=main
run 1s quietly
hold replicate-tentative propose-tentative from 3
3: RPUSH@eventual q weak
3.b: RPUSH q first [later]
run 900ms
---
3: RPUSH@eventual q weak → 1 (tentative)

run 200ms
mark
3.c: RPUSH q second
at-most time=20ms
3.d: WITH q "linearizable;100ms,eventual" DO RPUSH q ladder
---
3.b receives RPUSH q first → 1
3.c: RPUSH q second → 2
3.d: WITH q linearizable;100ms,eventual DO RPUSH q ladder → 4 (tentative, eventual)

deliver
await resolved
1: LRANGE q 0 9
---
1: LRANGE q 0 9 → ["first", "second", "weak", "ladder"]
