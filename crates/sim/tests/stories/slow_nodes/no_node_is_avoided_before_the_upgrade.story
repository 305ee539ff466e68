# Failure: nodes send reports that a node of the previous release could not decode.
nodes 3 settle=3s protocol=13
hold slow-peers
link 1 rtt=300ms
run 15s
held
placement
---
nothing is held
1 leads [metadata 0]
2 leads []
3 leads []
