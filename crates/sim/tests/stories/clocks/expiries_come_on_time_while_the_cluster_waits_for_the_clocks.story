# After the clocks were corrected, the cluster's time runs 10% slower.
# Failure: an expiry or an idle time of 20 s takes 22 s.
nodes 3
clock all ahead 7200s
run 7s quietly
1: SET written ahead
clock all back 7200s
run 300ms quietly
1: SET relative v EX 20
1: HSETEX h EX 20 FIELDS 1 f v
1: SET absolute v EXAT 1800000028
1: XGROUP CREATE s g 0 MKSTREAM
1: XADD s 1-1 f v
1: XREADGROUP GROUP g ann STREAMS s ">"
2: TTL relative
2: HTTL h FIELDS 1 f
run 19800ms quietly
2: EXISTS relative h absolute
2: XAUTOCLAIM s g bob 20000 0 JUSTID
run 400ms quietly
2: EXISTS relative h
2: XPENDING s g IDLE 20000 "-" "+" 1
run 1s quietly
2: EXISTS absolute
---
1: SET written ahead → OK
1: SET relative v EX 20 → OK
1: HSETEX h EX 20 FIELDS 1 f v → 1
1: SET absolute v EXAT 1800000028 → OK
1: XGROUP CREATE s g 0 MKSTREAM → OK
1: XADD s 1-1 f v → "1-1"
1: XREADGROUP GROUP g ann STREAMS s > → ByKey([(Bulk(b"s"), Array([Array([Bulk(b"1-1"), Array([Bulk(b"f"), Bulk(b"v")])])]))])
2: TTL relative → 20
2: HTTL h FIELDS 1 f → [20]
2: EXISTS relative h absolute → 3
2: XAUTOCLAIM s g bob 20000 0 JUSTID → ["0-0", [], []]
2: EXISTS relative h → 0
2: XPENDING s g IDLE 20000 - + 1 → [["1-1", "ann", 20226, 1]]
2: EXISTS absolute → 0
