# Failure: a weak write loses to a resolved weak write that its node has just read, because that
# came from a faster clock and has not reached the node's replica.
nodes 3
run 1s quietly
hold append heartbeat replicate-tentative announce watermark to 3
clock 1 ahead 300ms
1: SET@eventual k a
run 20ms
3: GET k
3: SET@eventual k b
deliver
run 500ms
1: GET k
---
1: SET@eventual k a → OK (tentative)
3: GET k → "a"
3: SET@eventual k b → OK (tentative)
1: GET k → "b"
