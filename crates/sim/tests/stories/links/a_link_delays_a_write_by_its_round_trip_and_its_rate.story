# A write needs a round trip of 100 ms to a follower. At 8 Mbit/s, 50 kB take 50 ms more.
# Failure: a reply comes before its frames can have arrived, or the value is sent repeatedly.
nodes 3
link all rtt=100ms
run 1s
1: SET k v [later]
run 95ms
---
ok

run 15ms
---
1 receives SET k v → OK

link all rate=8Mbit
mark
write 1 bytes=50kB
at-most time=160ms elections=0 bytes=110kB
at-most bytes=55kB from=1 to=2
---
writes at 1: all OK
