"""Every write that accepts a weak level, for `record_weak.py`. `$` stands for a prefix.

The JSON paths are in the legacy syntax, which has no `$`. All expiries are after the year 2080.
"""

from tests.lab import Node, expect

SETUP = """
MSET $appended a $counter 10 $float 1.5 $deleted x $unlinked x $delex x $contested x
MSET $expire x $expireat x $pexpire x $pexpireat x $expire-nx x $getex x
SET $persisted x EXAT 4102444800
SET $getex-persisted x EXAT 4102444800
HSET $hash kept 1 removed 1 count 1 float 1.5 contested 1
RPUSH $list a b c
RPUSH $head a b c d
RPUSH $tail a b c d
SADD $set x y
ZADD $sorted 1 a 2 b 3 c
ZADD $by-lex 0 a 0 b 0 c
ZADD $by-rank 1 a 2 b 3 c
ZADD $by-score 1 a 2 b 3 c
PFADD $visitors ann
JSON.SET $document . {"n":1,"s":"a","list":[1],"inner":{"n":1,"list":[]},"removed":1,"forgotten":1,"contested":1}
JSON.SET $deleted-document . {"n":1}
JSON.SET $replaced-document . {"n":1}
"""
# These can also be hints.
BLIND_WRITES = """
APPEND $appended +weak
DECR $counter
DECRBY $counter 2
INCR $counter
INCRBY $counter 20
INCRBYFLOAT $float 0.25
SET $string weak
SET $contested weak
SET $lasting weak EXAT 4102444800
SETEX $setex 2000000000 weak
PSETEX $psetex 2000000000000 weak
MSET $first 1 $second 2
DEL $deleted
UNLINK $unlinked
DELEX $delex
EXPIRE $expire 2000000000
EXPIRE $expire-nx 2000000000 NX
EXPIRE $created-elsewhere 2000000000 NX
EXPIREAT $expireat 4102444800
PEXPIRE $pexpire 2000000000000
PEXPIREAT $pexpireat 4102444800000
PERSIST $persisted
SETBIT $bits 9 1
PFADD $visitors bob
HSET $hash added weak contested weak
HMSET $hash also weak
HDEL $hash removed
HINCRBY $hash count 2
HINCRBYFLOAT $hash float 0.25
LPUSH $list first
RPUSH $list last
LTRIM $head 0 1
LTRIM $tail -2 -1
SADD $set weak
SREM $set x
ZADD $sorted 4 d
ZADD $sorted GT 5 a
ZADD $sorted INCR 1 d
ZINCRBY $sorted 2 b
ZREM $sorted c
GEOADD $places 13.4 52.5 berlin
MULTI
HINCRBY $cart bread 2
EXPIREAT $cart 4102444800
EXEC
"""
# These need a replica.
READING_WRITES = """
GETEX $getex EXAT 4102444800
GETEX $getex-persisted PERSIST
HGETEX $hash FIELDS 1 kept
ZREMRANGEBYLEX $by-lex [a [b
ZREMRANGEBYRANK $by-rank 0 0
ZREMRANGEBYSCORE $by-score 2 3
JSON.SET $new-document . {"n":1.5,"list":[null,true]}
JSON.SET $replaced-document . ["weak"]
JSON.SET $document .added {"by":"weak"}
JSON.SET $document .contested "weak"
JSON.NUMINCRBY $document .n 2
JSON.NUMINCRBY $document .inner.n 0.5
JSON.STRAPPEND $document .s "+weak"
JSON.ARRAPPEND $document .list 2 3
JSON.ARRAPPEND $document .inner.list "weak"
JSON.SET $document .started [] NX
JSON.ARRAPPEND $document .started "weak"
JSON.DEL $document .removed
JSON.FORGET $document .forgotten
JSON.DEL $deleted-document
"""
# What the majority writes afterwards.
CONTESTING = """
SET $contested strong
SET $created-elsewhere strong
INCRBY $counter 100
HSET $hash contested strong
SADD $set strong
RPUSH@causal $list causal
JSON.SET $document .contested "strong"
JSON.NUMINCRBY@causal $document .n 10
JSON.SET@causal $document .started [] NX
JSON.ARRAPPEND@causal $document .started "causal"
"""


def check_coverage(node: Node) -> None:
    """Fails unless this file has every weak write of the node's command table."""
    writes = [name.decode().upper() for name, _arity, flags, *_ in node.run("COMMAND") if "write" in flags]
    weak = {name.removesuffix("@EVENTUAL") for name in writes if name.endswith("@EVENTUAL")}
    sent = {line.split()[0] for line in (BLIND_WRITES + READING_WRITES).splitlines() if line} - {"MULTI", "EXEC"}
    expect(weak == sent, f"the command table and the recorded writes differ in {sorted(weak ^ sent)}")
