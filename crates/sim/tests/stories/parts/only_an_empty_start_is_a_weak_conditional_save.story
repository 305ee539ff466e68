# Failure: two nodes that both create a document lose an item, or a lock is granted weakly.
nodes 3
run 1s quietly
isolate 3
run 2s quietly
3: JSON.SET@eventual doc "$" "{\"items\":[],\"count\":0,\"note\":\"\",\"\":{}}" NX
3: JSON.ARRAPPEND@eventual doc "$.items" 3
3: JSON.SET@eventual doc "$.tags" "[]" NX
3: JSON.SET@eventual lock "$" "{\"owner\":\"0\"}" NX
3: JSON.SET@eventual lock "$" 10 NX
3: JSON.SET@eventual lock "$" "[0]" NX
3: JSON.SET@eventual lock "$" "{\"a\":null}" NX
3: JSON.SET@eventual doc "$.a.b" 0 NX
1: JSON.SET doc "$" "{\"items\":[]}" NX
1: JSON.ARRAPPEND doc "$.items" 1
run 2s quietly
heal
await resolved
1: JSON.GET doc
---
3: JSON.SET@eventual doc $ {"items":[],"count":0,"note":"","":{}} NX → OK (tentative)
3: JSON.ARRAPPEND@eventual doc $.items 3 → [1] (tentative)
3: JSON.SET@eventual doc $.tags [] NX → OK (tentative)
3: JSON.SET@eventual lock $ {"owner":"0"} NX → LEVEL
3: JSON.SET@eventual lock $ 10 NX → LEVEL
3: JSON.SET@eventual lock $ [0] NX → LEVEL
3: JSON.SET@eventual lock $ {"a":null} NX → LEVEL
3: JSON.SET@eventual doc $.a.b 0 NX → LEVEL
1: JSON.SET doc $ {"items":[]} NX → OK
1: JSON.ARRAPPEND doc $.items 1 → [1]
1: JSON.GET doc → "{\"items\":[1,3],\"tags\":[]}"
