# The partition begins between the commit of node 3's writes and their replies. The client retries
# each at a weak level, and continues.
# Failure: its later writes lose to its own first attempts, or beat a later write of the majority.
nodes 3
1: SET gone old
run 2s quietly
lose to 3
3: WITH k linearizable ID "ann:1" DO SET k first [later]
3.b: WITH h linearizable ID "ann:2" DO HSET h f first [later]
3.c: WITH gone linearizable ID "ann:3" DO DEL gone [later]
3.d: WITH contested linearizable ID "ann:4" DO SET contested first [later]
run 20ms quietly
isolate 3
run 2s quietly
1: MGET k gone contested
1: SET contested theirs
3: WITH k eventual ID "ann:1" DO SET k first
3: WITH h eventual ID "ann:2" DO HSET h f first
3: WITH gone eventual ID "ann:3" DO DEL gone
3: WITH contested eventual ID "ann:4" DO SET contested first
3: SET@eventual k second
3: HSET@eventual h f second
3: SET@eventual gone second
3: SET@eventual contested second
run 2s quietly
forget to 3
heal
await resolved
1: MGET k gone contested
1: HGET h f
---
1: SET gone old → OK
1: MGET k gone contested → ["first", nothing, "first"]
1: SET contested theirs → OK
3: WITH k eventual ID ann:1 DO SET k first → OK (tentative)
3: WITH h eventual ID ann:2 DO HSET h f first → 1 (tentative)
3: WITH gone eventual ID ann:3 DO DEL gone → 1 (tentative)
3: WITH contested eventual ID ann:4 DO SET contested first → OK (tentative)
3: SET@eventual k second → OK (tentative)
3: HSET@eventual h f second → 0 (tentative)
3: SET@eventual gone second → OK (tentative)
3: SET@eventual contested second → OK (tentative)
1: MGET k gone contested → ["second", "second", "theirs"]
1: HGET h f → "second"
