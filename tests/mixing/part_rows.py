"""Which parts of a key a weak write keeps and loses (docs/concepts/partitions.md), in the notation of `rows.py`.

JSON paths are in the legacy syntax, because `$` is the key. A TTL of 86400 seconds is shown as `1d`.
"""

from .rows import Row

HASH, STRING, LIST = "HSET $ tea 1", "SET $ old", "RPUSH $ a"
TWO_SCORES = "ZADD $ 1 a 2 b"
WITH_TTL = "; EXPIRE $ 432000"
SCORES, ITEMS = "ZRANGE $ 0 -1 WITHSCORES", "LRANGE $ 0 -1"
LIMITER = "MULTI@w INCR $, EXPIRE $ 86400 NX"

TRANSACTIONS = (
    Row("here: MULTI@w HINCRBY $ n 1, HSET $ last 3; there: HSET $ last 1", "HMGET $ n last; CONFLICTS $ -> 1 1 1"),
    Row("here: MULTI@w HSET $ n 0, HINCRBY $ n 5; there: HSET $ n 100", "HGET $ n; CONFLICTS $ -> 100 1"),
    Row("here: MULTI@w HINCRBY $ n 1, HSET $ last 3; there: HSET $ n 100 last 1", "HMGET $ n last; CONFLICTS $ -> 100 1 1"),
    Row("here: MULTI@w HSET $ n 0, HSET $ last 3; there: HINCRBY $ n 7", "HGETALL $; CONFLICTS $ -> n 7 1"),
    Row("here: MULTI@w DEL $, RPUSH $ b; there: RPUSH $ c", f"{ITEMS}; CONFLICTS $ -> a c 1", setup=LIST),
    Row("here: MULTI@w RPUSH $ b, LTRIM $ -9 -1; there: RPUSH $ c", f"{ITEMS}; CONFLICTS $ -> a c b 0", setup=LIST),
    Row("here: MULTI@w HSET $ pears 1 updated 3, EXPIRE $ 86400; there: HSET $ updated 1", "HMGET $ pears updated; TTL $ -> 1 1 1d"),
)
MEMBERS = (
    Row("here: ZADD@w $ 9 a 5 c; there: ZPOPMIN $", f"{SCORES}; CONFLICTS $ -> b 2 c 5 1", setup=TWO_SCORES),
    Row("here: ZADD@w $ 5 c; there: BZPOPMIN $ 1", f"{SCORES}; CONFLICTS $ -> b 2 c 5 0", setup=TWO_SCORES),
    Row("here: ZADD@w $ 5 c; there: ZREMRANGEBYSCORE $ 0 1", f"{SCORES}; CONFLICTS $ -> b 2 c 5 0", setup=TWO_SCORES),
    Row("here: SREM@w $ a b; there: SPOP $", "EXISTS $; CONFLICTS $ -> 0 0", setup="SADD $ a b"),
    Row("here: SREM@w $ a b; there: SADD $ a", "SMEMBERS $; CONFLICTS $ -> a 1", setup="SADD $ a b"),
    Row("here: ZREMRANGEBYRANK@w $ 0 0; there: ZREMRANGEBYRANK $ 0 0", f"{SCORES} -> b 2", setup=TWO_SCORES),
    Row("here: ZREMRANGEBYSCORE@w $ 0 5; there: ZADD $ 2 b", f"{SCORES}; CONFLICTS $ -> b 2 0", setup="ZADD $ 1 a"),
    Row("here: ZADD@w $ GT 900 p; there: ZADD $ GT 200 p", "ZSCORE $ p; CONFLICTS $ -> 900 0", setup="ZADD $ 100 p"),
    Row("here: ZADD@w $ GT 200 p; there: ZADD $ GT 900 p", "ZSCORE $ p; CONFLICTS $ -> 900 0", setup="ZADD $ 100 p"),
)
EXPIRIES = (
    Row("here: EXPIRE@w $ 86400; there: HINCRBY $ n 1", "HMGET $ tea n; TTL $; CONFLICTS $ -> 1 1 1d 0", setup=HASH),
    Row("here: EXPIRE@w $ 86400; there: HINCRBY $ n 1", "HMGET $ tea n; TTL $ -> 1 1 1d", setup=HASH + WITH_TTL),
    Row("here: EXPIRE@w $ 2; pause: 3; there: HSET $ n 1", "HMGET $ tea n; TTL $ -> 1 1 -1", setup=HASH),
    Row("here: SET@w $ new EX 86400; there: SET $ old", "GET $; TTL $; CONFLICTS $ -> old -1 1"),
    Row("here: SET@w $ new EX 86400; there: DEL $", "EXISTS $; CONFLICTS $ -> 0 1"),
    Row("here: SET@w $ new EX 86400; there: EXPIRE $ 259200", "GET $; TTL $ -> new 3d", setup=STRING),
    Row("here: SET@w $ new EX 86400; there: EXPIRE $ 1; pause: 2", "EXISTS $; CONFLICTS $ -> 0 1", setup=STRING),
    Row("here: DEL@w $; there: GETEX $ EX 86400", "EXISTS $; CONFLICTS $ -> 0 0", setup=STRING),
    Row("here: DEL@w $; there: HSET $ milk 1", "HGETALL $; TTL $; CONFLICTS $ -> milk 1 5d 1", setup=HASH + WITH_TTL),
    Row("here: EXPIRE@w $ 86400 NX; there: PERSIST $", "GET $; TTL $ -> old -1", setup=STRING + WITH_TTL),
    Row("here: EXPIRE@w $ 86400; there: HSET $ tea 1", "HGETALL $; TTL $ -> tea 1 -1"),
    Row("here: INCR@w $; there: DEL $", "GET $; TTL $ -> 1 5d", setup="SET $ 7" + WITH_TTL),
    Row(f"here: {LIMITER}; there: INCR $", "GET $; TTL $ -> 2 1d"),
)
DOCUMENTS = (
    Row(
        'here: JSON.SET@w $ . {"a":2,"b":2}; there: EXPIRE $ 86400; there: JSON.SET $ .b 1',
        'JSON.GET $; TTL $; CONFLICTS $ -> {"a":2,"b":1} 1d 1',
        setup='JSON.SET $ . {"old":1}' + WITH_TTL,
    ),
    *(
        Row(
            f'here: JSON.SET@w $ {start} NX; here: JSON.ARRAPPEND@w $ .t "b"; there: JSON.SET@w $ {start} NX; there: JSON.ARRAPPEND@w $ .t "a"',
            'JSON.GET $; CONFLICTS $ -> {"t":["a","b"]} 0',
            setup=setup,
            keeps_sessions=True,
        )
        for setup, start in (("", '. {"t":[]}'), ("JSON.SET $ . {}", ".t []"))
    ),
    Row(
        'here: MULTI@w JSON.SET $ . {"n":0} NX, JSON.NUMINCRBY $ .n 2; there: MULTI@w JSON.SET $ . {"n":0} NX, JSON.NUMINCRBY $ .n 3',
        'JSON.GET $; CONFLICTS $ -> {"n":5} 0',
    ),
)
# `here` is isolated.
CONCURRENT = TRANSACTIONS + MEMBERS + EXPIRIES + DOCUMENTS

# Likewise, and the partition outlasts the expiry of the setup.
BRIEF_TTL_S = 20
OUTLASTED = tuple(
    Row(
        f'there: {renewal} -> 1; here: JSON.SET@w $ . {{"a":2}}',
        f'JSON.GET $; TTL $ -> {{"a":2}} {ttl}',
        setup=f'JSON.SET $ . {{"a":1}}; EXPIRE $ {BRIEF_TTL_S}',
    )
    for renewal, ttl in (("EXPIRE@w $ 86400", "1d"), ("PERSIST@w $", "-1"))
)

# There is no fault.
CONNECTED = (
    # The strong write can overtake the weak one, and the result is the same.
    Row("here: EXPIRE@w $ 86400; there: HINCRBY $ n 1", "HMGET $ tea n; TTL $ -> 1 1 1d", setup=HASH),
    Row("here: SET@w $ new EX 86400; there: EXPIRE $ 86400", "GET $; TTL $ -> new 1d", setup=STRING),
    Row("here: DEL@w $; there: GETEX $ EX 86400", "EXISTS $ -> 0", setup=STRING),
    # The replica that accepts the weak write may not have the strong one yet.
    Row("here: SET $ a EX 86400; here: GETEX@w $ EX 259200", "GET $; TTL $ -> a 3d"),
    Row("here: SET $ 1; here: EXPIRE@w $ 86400 NX", "GET $; TTL $ -> 1 1d", setup=STRING + WITH_TTL),
    Row("here: DEL $; here: INCR@w $", "GET $; TTL $ -> 1 -1", setup="SET $ 7" + WITH_TTL),
    Row(f"here: DEL $; here: {LIMITER}", "GET $; TTL $ -> 1 1d", setup="SET $ 7" + WITH_TTL),
    Row(f"here: GETSET $ 1; here: {LIMITER}", "GET $; TTL $ -> 2 1d", setup="SET $ 7" + WITH_TTL),
    Row("here: EXPIRE $ 86400; here: DEL $; here: INCR@w $", "GET $; TTL $ -> 1 -1", setup="SET $ 7"),
    Row("here: ZADD $ 1 a; here: ZREMRANGEBYSCORE@w $ 0 5", "EXISTS $ -> 0"),
    Row('here: EXPIRE $ 86400; here: JSON.SET@w $ . {"a":2}', 'JSON.GET $; TTL $ -> {"a":2} 1d', setup='JSON.SET $ . {"a":1}'),
)
