# Failure: the version from EXPIRE makes XTRIM count as a write of the stream, so the DEL loses.
nodes 3
1: XADD events "1-1" f v
run 1s quietly
isolate 3
run 2s quietly
3: DEL@eventual events
1: MULTI
1: EXPIRE events 900
1: XTRIM events MAXLEN 5
1: EXEC
run 2s quietly
heal
await resolved
1: EXISTS events
---
1: XADD events 1-1 f v → "1-1"
3: DEL@eventual events → 1 (tentative)
1: MULTI → OK
1: EXPIRE events 900 → QUEUED
1: XTRIM events MAXLEN 5 → QUEUED
1: EXEC → [1, 0]
1: EXISTS events → 0
