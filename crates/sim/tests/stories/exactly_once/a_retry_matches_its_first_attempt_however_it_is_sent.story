# Only the command counts: not its spelling, options, node, time, random seed or protocol, nor
# whether a script is named by its source or its hash, nor the version of a function's library.
# Failure: a retry is rejected as a different write.
nodes 3
1: WITH k linearizable ID "ann:1" DO SET k v EX 60
1: WITH n eventual ID "ann:2" DO MULTI 2 INCR n 3 EXPIRE n 60
1: SADD s a b c d e f g h
1: WITH s linearizable ID "ann:3" DO SPOP s
1: JSON.SET j "$" 1
1: WITH j linearizable ID "ann:4" DO JSON.NUMINCRBY j "$" 1
1: WITH n linearizable ID "ann:5" DO EVAL "return redis.call('incr', KEYS[1])" 1 n
1: FUNCTION LOAD "#!lua name=shop\nredis.register_function('add', function(k) return redis.call('incrby', k[1], 10) end)"
1: WITH n linearizable ID "ann:6" DO FCALL add 1 n
1: FUNCTION LOAD REPLACE "#!lua name=shop\nredis.register_function('add', function(k) return redis.call('incrby', k[1], 20) end)"
run 2s
2: WITH k eventual ID "ann:1" DEADLINE 700 AFTER new DO set k v px 60000
2: WITH n sequential ID "ann:2" DO MULTI 2 INCR n 3 EXPIRE n 60
2: WITH s linearizable ID "ann:3" DO SPOP s
3: HELLO 3
3: WITH j linearizable ID "ann:4" DO JSON.NUMINCRBY j "$" 1
2: WITH n linearizable ID "ann:5" DO EVALSHA "2bab3b661081db58bd2341920e0ba7cf5dc77b25" 1 n
2: WITH n linearizable ID "ann:6" DO FCALL add 1 n
2: GET n
---
1: WITH k linearizable ID ann:1 DO SET k v EX 60 → OK
1: WITH n eventual ID ann:2 DO MULTI 2 INCR n 3 EXPIRE n 60 → [1, 1] (tentative)
1: SADD s a b c d e f g h → 8
1: WITH s linearizable ID ann:3 DO SPOP s → "f"
1: JSON.SET j $ 1 → OK
1: WITH j linearizable ID ann:4 DO JSON.NUMINCRBY j $ 1 → "[2]"
1: WITH n linearizable ID ann:5 DO EVAL return redis.call('incr', KEYS[1]) 1 n → 2
1: FUNCTION LOAD #!lua name=shop
1: redis.register_function('add', function(k) return redis.call('incrby', k[1], 10) end) → "shop"
1: WITH n linearizable ID ann:6 DO FCALL add 1 n → 12
1: FUNCTION LOAD REPLACE #!lua name=shop
1: redis.register_function('add', function(k) return redis.call('incrby', k[1], 20) end) → "shop"
2: WITH k eventual ID ann:1 DEADLINE 700 AFTER new DO set k v px 60000 → OK
2: WITH n sequential ID ann:2 DO MULTI 2 INCR n 3 EXPIRE n 60 → [1, 1]
2: WITH s linearizable ID ann:3 DO SPOP s → "f"
3: HELLO 3 → {"server": "redis", "version": "7.4.0", "proto": 3, "id": 65539, "mode": "cluster", "role": "master", "modules": [{"name": "ReJSON", "ver": 20800, "path": "", "args": []}]}
3: WITH j linearizable ID ann:4 DO JSON.NUMINCRBY j $ 1 → "[2]"
2: WITH n linearizable ID ann:5 DO EVALSHA 2bab3b661081db58bd2341920e0ba7cf5dc77b25 1 n → 2
2: WITH n linearizable ID ann:6 DO FCALL add 1 n → 12
2: GET n → "12"
