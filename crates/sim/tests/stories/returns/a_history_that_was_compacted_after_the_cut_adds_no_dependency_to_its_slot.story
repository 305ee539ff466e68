# Bob's write of b depends on a write of the other shard that node 3 lacks. Its history exceeds the
# quota, so the slot keeps that dependency for all its keys.
# Failure: Ann, who reads another key of that slot, gets BEHIND.
nodes 3 shards=2 memory=2000000
setting stable-reads on
1: MSET a 1 "{b}near" 1
run 1s quietly
hold append from 2 to 3
hold replicate-tentative to 3
bob@1: SET@causal a 2
bob@1: SADD@causal b 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63 64 65 66 67 68 69 70 71 72 73 74 75 76 77 78 79 80 81 82 83 84 85 86 87 88 89 90 91 92 93 94 95 96 97 98 99
run 50ms quietly
isolate 3
run 1s quietly
ann@3: GET@causal "{b}near"
ann@3: INCR@causal "{b}near"
ann@3: GET@causal a
---
1: MSET a 1 {b}near 1 → OK
bob@1: SET@causal a 2 → OK (tentative)
bob@1: SADD@causal b 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63 64 65 66 67 68 69 70 71 72 73 74 75 76 77 78 79 80 81 82 83 84 85 86 87 88 89 90 91 92 93 94 95 96 97 98 99 → 100 (tentative)
ann@3: GET@causal {b}near → "1"
ann@3: INCR@causal {b}near → 2 (tentative)
ann@3: GET@causal a → "1"
