# Each level name is a guarantee, so an unknown name never falls back to another level.
# Failure: the request is silently downgraded, or k is set.
nodes 3
1: SET@strong k v
1: GET@quorum k
1: GET k
---
1: SET@strong k v → LEVEL unknown consistency level 'strong'
1: GET@quorum k → LEVEL unknown consistency level 'quorum'
1: GET k → nothing
