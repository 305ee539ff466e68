# Failure: a limit fails the read of a value, and the next command deletes it.
nodes 3 shards=4
1: SETRANGE "{a}long" 70000000 x
1: MULTI
1: SET "{a}mark" 1
1: GET "{a}long"
1: DEL "{a}long"
1: EXEC
2: EXISTS "{a}long" "{a}mark"
---
1: SETRANGE {a}long 70000000 x → 70000001
1: MULTI → OK
1: SET {a}mark 1 → QUEUED
1: GET {a}long → QUEUED
1: DEL {a}long → QUEUED
1: EXEC → ERR the answer would be larger than 67108864 bytes; ask for a part, with a range, a count or a scan; the transaction had no effect
2: EXISTS {a}long {a}mark → 1

# The same across shards, with a value that the transaction itself makes too long.
2: MULTI
2: MSET b 1 c 1 d 1
2: SETRANGE e 70000000 x
2: GETDEL e
2: EXEC
3: EXISTS b c d e
---
2: MULTI → OK
2: MSET b 1 c 1 d 1 → QUEUED
2: SETRANGE e 70000000 x → QUEUED
2: GETDEL e → QUEUED
2: EXEC → ERR the answer would be larger than 67108864 bytes; ask for a part, with a range, a count or a scan; the request had no effect
3: EXISTS b c d e → 0

# A script cannot catch the error. DUMP fails before the commit, although the frontend encodes it.
3: EVAL "redis.call('SET', KEYS[2], 1) redis.pcall('GET', KEYS[1]) redis.call('DEL', KEYS[1])" 2 "{a}long" b
3: MULTI
3: DUMP "{a}long"
3: DEL "{a}long"
3: EXEC
1: EXISTS "{a}long" b
---
3: EVAL redis.call('SET', KEYS[2], 1) redis.pcall('GET', KEYS[1]) redis.call('DEL', KEYS[1]) 2 {a}long b → ERR the answer would be larger than 67108864 bytes; ask for a part, with a range, a count or a scan; the script had no effect
3: MULTI → OK
3: DUMP {a}long → QUEUED
3: DEL {a}long → QUEUED
3: EXEC → ERR the value is larger than 100663296 bytes, the limit of DUMP; copy it with `quartet export`; the transaction had no effect
1: EXISTS {a}long b → 1

# A script that runs right behind such a transaction does not see its writes.
1: EVAL "return 1" 1 "{a}mark" [later]
1: MULTI [later]
1: SET "{a}mark" 1 [later]
1: GET "{a}long" [later]
1: EXEC [later]
1: EVAL "return redis.call('EXISTS', KEYS[1])" 1 "{a}mark" [later]
run 100ms
---
1 receives EVAL return 1 1 {a}mark → 1
1 receives MULTI → OK
1 receives SET {a}mark 1 → QUEUED
1 receives GET {a}long → QUEUED
1 receives EXEC → ERR the answer would be larger than 67108864 bytes; ask for a part, with a range, a count or a scan; the transaction had no effect
1 receives EVAL return redis.call('EXISTS', KEYS[1]) 1 {a}mark → 0

# An error that Redis has too fails only its own command.
1: MULTI
1: LPUSH "{a}long" x
1: DEL "{a}long"
1: EXEC
---
1: MULTI → OK
1: LPUSH {a}long x → QUEUED
1: DEL {a}long → QUEUED
1: EXEC → [WRONGTYPE Operation against a key holding the wrong kind of value, 1]
