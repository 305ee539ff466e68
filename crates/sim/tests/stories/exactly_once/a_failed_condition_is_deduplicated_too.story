# A conditional write fails. A retry with the same request ID gets the same reply, although the
# condition now holds.
# Failure: the retry returns OK.
nodes 3
1: SET k v
1: WITH k linearizable ID "carol:1" DO SET k w NX
1: DEL k
2: WITH k linearizable ID "carol:1" DO SET k w NX
1: GET k
---
1: SET k v → OK
1: WITH k linearizable ID carol:1 DO SET k w NX → nothing
1: DEL k → 1
2: WITH k linearizable ID carol:1 DO SET k w NX → nothing
1: GET k → nothing
