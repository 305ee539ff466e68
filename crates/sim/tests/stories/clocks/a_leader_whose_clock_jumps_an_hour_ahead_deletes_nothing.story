# A leader's entries carry the time by which every replica expires keys, so it ignores its own clock
# when a majority disagrees.
# Failure: the session key expires, or the lock never does.
nodes 3
1: SET session here EX 1800
run 200ms
clock 1 ahead 3600s
1: SET lock me PX 300
2: GET session
run 400ms
2: GET lock
---
1: SET session here EX 1800 → OK
1: SET lock me PX 300 → OK
2: GET session → "here"
2: GET lock → nothing

clock 1 back 3600s
3: SET lock me PX 300
run 400ms
3: GET lock
3: GET session
---
3: SET lock me PX 300 → OK
3: GET lock → nothing
3: GET session → "here"
