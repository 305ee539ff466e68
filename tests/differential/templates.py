"""The commands of each family, in the notation of `grammar.py`.

A leading `N*` is the template's weight. Templates are also mutated into invalid commands, except those
that begin with `!`: a mutation could make these wait forever or leave their result unspecified.
"""

from typing import NamedTuple


class Family(NamedTuple):
    key_kinds: tuple[str, ...]
    templates: tuple[str, ...]


def family(key_kinds: str, templates: str) -> Family:
    return Family(tuple(key_kinds.split()), tuple(line.strip() for line in templates.strip().splitlines()))


EXPIRY = "EX seconds | PX millis | EXAT at | PXAT atmillis | EXAT pastat | PX past"
CONDITION = "[NX | XX | GT | LT]"
SIDE = "(LEFT | RIGHT)"
LIMIT = "[LIMIT index signed]"
ZSETS = "#(zset | zset | zset | set)"
COMBINE = "[WEIGHTS =weight] [AGGREGATE (SUM | MIN | MAX | COUNT)]"
# With DELREF and ACKED, Redis applies LIMIT to whole nodes of a stream, whose sizes only it knows.
THRESHOLD = "MAXLEN [=] (count | 10) | MINID [=] id"
TRIM = f"({THRESHOLD} | (MAXLEN ~ count | MINID ~ id) [LIMIT count] | ({THRESHOLD} | MINID ~ id) (KEEPREF | DELREF | ACKED))"
AREA = "(FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS distance unit | BYBOX distance distance unit)"
NEAREST = "[COUNT positive [ANY]] [ASC | DESC]"
DETAILS = "[WITHCOORD] [WITHDIST] [WITHHASH]"
SORTED = "(list | set | zset)"

FAMILIES = {
    "strings": family(
        "str num",
        f"""
        4* SET str value [NX | XX | IFEQ member | IFNE member] [GET] [{EXPIRY} | KEEPTTL]
        2* SET num (integer | number)
        SET str value (NX | XX | KEEPTTL | GET | EX seconds | PXAT atmillis)...
        2* GET (str | num)
        APPEND (str | num) value
        DECR num
        DECRBY num integer
        DELEX str [IFEQ member | IFNE member]
        DELIFEQ str member
        DELEX str (IFDEQ | IFDNE) (F7042BE43FB80714 | member)
        SET str value (IFDEQ | IFDNE) (F7042BE43FB80714 | member)
        DIGEST (str | num)
        GETDEL str
        GETEX str [{EXPIRY} | PERSIST]
        GETRANGE str index index
        GETSET str value
        INCR (num | str)
        INCRBY num integer
        2* INCRBYFLOAT num float
        LCS str str [LEN] [IDX] [MINMATCHLEN signed] [WITHMATCHLEN]
        MGET (str | num)...
        MSET (str value)...
        2* MSETEX (1 str value | 2 str value num number | 3 str value str value str value) [NX | XX] [{EXPIRY} | KEEPTTL]
        MSETNX (str value)...
        PSETEX str millis value
        SETEX str (seconds | past) value
        SETNX str value
        SETRANGE str offset value
        STRLEN (str | num)
        SUBSTR str index index
    """,
    ),
    "bitmaps": family(
        "bits",
        """
        3* SETBIT bits offset (0 | 1 | 1)
        SET bits value
        GETBIT bits offset
        BITCOUNT bits [index index [BYTE | BIT]]
        BITCOUNT bits index index (BYTE | BIT)
        BITPOS bits (0 | 1) [index]
        BITPOS bits (0 | 1) index index [BYTE | BIT]
        BITOP (AND | OR | XOR | DIFF | DIFF1 | ANDOR | ONE) bits bits...
        BITOP NOT bits bits
        3* BITFIELD bits (GET encoding slot | [OVERFLOW (WRAP | SAT | FAIL)] (SET | INCRBY) encoding slot integer)...
        BITFIELD_RO bits (GET encoding slot)...
    """,
    ),
    "hyperloglog": family(
        "hll",
        """
        3* PFADD hll (element | value)... element...
        PFADD hll
        2* PFCOUNT hll...
        PFMERGE hll [hll...]
    """,
    ),
    "lists": family(
        "list",
        f"""
        4* LPUSH list member...
        4* RPUSH list (member | field)...
        LPUSHX list member...
        RPUSHX list member...
        LINDEX list index
        LINSERT list (BEFORE | AFTER) member member
        LLEN list
        LMOVE list list {SIDE} {SIDE}
        LMPOP #list {SIDE} [COUNT count]
        LPOP list [count]
        RPOP list [count]
        2* LPOS list member [RANK signed] [COUNT count] [MAXLEN count]
        2* LRANGE list index index
        LREM list signed member
        LSET list index member
        LTRIM list index index
        RPOPLPUSH list list
    """,
    ),
    "sets": family(
        "set",
        """
        6* SADD set (member... | number...)
        SCARD set
        SDIFF set...
        SDIFFSTORE set set...
        SINTER set...
        SINTERCARD #set [LIMIT count]
        SINTERSTORE set set...
        SISMEMBER set member
        SMEMBERS set
        SMISMEMBER set member...
        SMOVE set set member
        SPOP set [count]
        SRANDMEMBER set [signed]
        SREM set member...
        SSCAN set 0 [MATCH pattern] [COUNT positive]
        SUNION set...
        SUNIONSTORE set set...
    """,
    ),
    "sorted-sets": family(
        "zset lex set",
        f"""
        6* ZADD zset (score member)...
        3* ZADD zset [NX | XX] [GT | LT] [CH] [INCR] score member [score member]
        3* ZADD lex (0 member)...
        SADD set member...
        ZCARD zset
        ZCOUNT zset min max
        ZDIFF {ZSETS} [WITHSCORES]
        ZDIFFSTORE zset {ZSETS}
        ZINCRBY zset score member
        ZINTER {ZSETS} {COMBINE} [WITHSCORES]
        ZINTERCARD {ZSETS} [LIMIT count]
        ZINTERSTORE zset {ZSETS} {COMBINE}
        ZLEXCOUNT lex lexmin lexmax
        ZMPOP #zset (MIN | MAX) [COUNT count]
        ZMSCORE zset member...
        ZPOPMAX zset [count]
        ZPOPMIN zset [count]
        ZRANDMEMBER zset [signed | signed WITHSCORES]
        ZRANGE zset index index [REV] [WITHSCORES]
        ZRANGE zset (min max BYSCORE | max min BYSCORE REV) {LIMIT} [WITHSCORES]
        ZRANGE lex (lexmin lexmax BYLEX | lexmax lexmin BYLEX REV) {LIMIT}
        ZRANGEBYLEX lex lexmin lexmax {LIMIT}
        ZRANGEBYSCORE zset min max [WITHSCORES] {LIMIT}
        ZRANGESTORE zset (zset index index [REV] | zset min max BYSCORE {LIMIT} | lex lexmin lexmax BYLEX {LIMIT})
        ZRANK zset member [WITHSCORE]
        ZREM zset member...
        ZREMRANGEBYLEX lex lexmin lexmax
        ZREMRANGEBYRANK zset index index
        ZREMRANGEBYSCORE zset min max
        ZREVRANGE zset index index [WITHSCORES]
        ZREVRANGEBYLEX lex lexmax lexmin {LIMIT}
        ZREVRANGEBYSCORE zset max min [WITHSCORES] {LIMIT}
        ZREVRANK zset member [WITHSCORE]
        ZSCAN zset 0 [MATCH pattern] [COUNT positive]
        ZSCORE zset member
        ZUNION {ZSETS} {COMBINE} [WITHSCORES]
        ZUNIONSTORE zset {ZSETS} {COMBINE}
    """,
    ),
    "hashes": family(
        "hash",
        f"""
        6* HSET hash (field (value | number))...
        HDEL hash field...
        HEXISTS hash field
        HGET hash field
        HGETALL hash
        HINCRBY hash field integer
        HINCRBYFLOAT hash field float
        HKEYS hash
        HLEN hash
        HMGET hash field...
        HMSET hash (field value)...
        HRANDFIELD hash [signed | signed WITHVALUES]
        HSCAN hash 0 [MATCH pattern] [COUNT positive] [NOVALUES]
        HSETNX hash field value
        HSTRLEN hash field
        HVALS hash
        HEXPIRE hash (seconds | seconds | past) {CONDITION} FIELDS #field
        HPEXPIRE hash (millis | millis | past) {CONDITION} FIELDS #field
        HEXPIREAT hash (at | at | pastat) {CONDITION} FIELDS #field
        HPEXPIREAT hash (atmillis | atmillis | pastat) {CONDITION} FIELDS #field
        HEXPIRETIME hash FIELDS #field
        HPEXPIRETIME hash FIELDS #field
        HTTL hash FIELDS #field
        HPTTL hash FIELDS #field
        HPERSIST hash FIELDS #field
        HGETDEL hash FIELDS #field
        2* HGETEX hash [{EXPIRY} | PERSIST] FIELDS #field
        3* HSETEX hash [FNX | FXX] [{EXPIRY} | KEEPTTL] FIELDS (1 field value | 2 field value field number)
    """,
    ),
    "streams": family(
        "stream",
        f"""
        8* XADD stream newid (field value)...
        2* XADD stream [NOMKSTREAM] [{TRIM}] (newid | newid | newid | id | *) field value
        XDEL stream id...
        XLEN stream
        XRANGE stream start end [COUNT count]
        XREVRANGE stream end start [COUNT count]
        XSETID stream id [ENTRIESADDED count] [MAXDELETEDID id]
        XTRIM stream {TRIM}
        XINFO STREAM stream [FULL [COUNT count]]
        2* XREAD [COUNT count] STREAMS stream (0 | id | id | $ | +)
        3* XGROUP CREATE stream group (0 | 0 | id | $) [MKSTREAM] [ENTRIESREAD count]
        XGROUP CREATECONSUMER stream group consumer
        XGROUP DELCONSUMER stream group consumer
        XGROUP DESTROY stream (group | 'other)
        XGROUP SETID stream group (0 | id | $) [ENTRIESREAD count]
        4* XREADGROUP GROUP group consumer [COUNT count] [NOACK] STREAMS stream (> | > | > | 0 | id)
        2* XREADGROUP GROUP group consumer CLAIM minidle [NOACK] STREAMS stream (> | > | > | 0)
        2* XNACK stream group (SILENT | FAIL | FATAL) IDS #id [RETRYCOUNT count] [FORCE]
        XACK stream group id...
        2* XACKDEL stream group [KEEPREF | DELREF | ACKED] IDS #id
        XDELEX stream [KEEPREF | DELREF | ACKED] IDS #id
        XAUTOCLAIM stream group consumer minidle start [COUNT positive] [JUSTID]
        2* XCLAIM stream group consumer minidle id... [IDLE idle | TIME pastat] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]
        XINFO CONSUMERS stream group
        XINFO GROUPS stream
        XPENDING stream group
        XPENDING stream group [IDLE minidle] start end count [consumer]
    """,
    ),
    "multi-stream-reads": family(
        "stream",
        """
        3* XADD stream newid field value
        XGROUP CREATE stream group 0 MKSTREAM
        XREAD [COUNT count] STREAMS &stream =(0 | id | $ | +)
        XREADGROUP GROUP group consumer [COUNT count] [NOACK] STREAMS &stream =(> | > | 0)
        ! XREAD [COUNT count] BLOCK 1 STREAMS &stream =(0 | id | $ | +)
        ! XREADGROUP GROUP group consumer [COUNT count] BLOCK 1 STREAMS &stream =(> | > | 0)
    """,
    ),
    "geo": family(
        "geo",
        f"""
        6* GEOADD geo [NX | XX] [CH] (longitude latitude member)...
        GEODIST geo member member [unit]
        GEOHASH geo member...
        GEOPOS geo member...
        GEORADIUS geo longitude latitude distance unit {NEAREST} ({DETAILS} | STORE geo | STOREDIST zset)
        GEORADIUS_RO geo longitude latitude distance unit {NEAREST} {DETAILS}
        GEORADIUSBYMEMBER geo member distance unit {NEAREST} ({DETAILS} | STORE geo | STOREDIST zset)
        GEORADIUSBYMEMBER_RO geo member distance unit {NEAREST} {DETAILS}
        3* GEOSEARCH geo {AREA} {NEAREST} {DETAILS}
        GEOSEARCHSTORE (geo geo {AREA} {NEAREST} | zset geo {AREA} {NEAREST} STOREDIST)
    """,
    ),
    "keys": family(
        "",
        f"""
        2* COPY key key [REPLACE]
        DBSIZE
        DEL key...
        DUMP key
        EXISTS key...
        2* EXPIRE key (seconds | seconds | seconds | past) {CONDITION} [GT | XX]
        EXPIREAT key (at | at | at | pastat) {CONDITION}
        EXPIRETIME key
        KEYS pattern
        MEMORY USAGE key [SAMPLES count]
        OBJECT ENCODING key
        OBJECT FREQ key
        OBJECT IDLETIME key
        OBJECT REFCOUNT key
        PERSIST key
        PEXPIRE key (millis | millis | millis | past) {CONDITION}
        PEXPIREAT key (atmillis | atmillis | atmillis | pastat) {CONDITION}
        PEXPIRETIME key
        PTTL key
        RANDOMKEY
        RENAME key key
        RENAMENX key key
        SCAN 0 [MATCH pattern] [COUNT positive] [TYPE type]
        TOUCH key...
        TTL key
        TYPE key
        UNLINK key
    """,
    ),
    # Ties under `BY ... ALPHA` have no defined order, so that form returns only the weights themselves.
    "sort": family(
        "list set zset",
        f"""
        2* RPUSH list number...
        2* SADD set number...
        ZADD zset (score number)...
        2* MSET (weightkey number)...
        HSET fieldkey 'f number
        3* ! SORT {SORTED} {LIMIT} [ASC | DESC] [ALPHA] [STORE list]
        2* ! SORT {SORTED} [BY (weights | fields | 'nosort)] {LIMIT} [(GET (weights | fields | '#))...] [DESC] [STORE list]
        ! SORT {SORTED} BY weights GET weights ALPHA {LIMIT} [DESC]
        ! SORT_RO {SORTED} [BY (weights | 'nosort)] {LIMIT} [GET fields] [ASC | DESC]
        ! SORT_RO {SORTED} ALPHA [DESC]
        ! SORT {SORTED} (junk | LIMIT junk junk | BY | STORE)
        ! SORT_RO {SORTED} STORE list
    """,
    ),
    # No other client writes during these commands, so the timeout does not affect the result.
    "blocking": family(
        "list zset stream",
        f"""
        4* RPUSH list member...
        3* ZADD zset (score member)...
        2* XADD stream newid field value
        XGROUP CREATE stream group 0 MKSTREAM
        ! BLMOVE list list {SIDE} {SIDE} timeout
        ! BLMPOP timeout #list {SIDE} [COUNT count]
        ! BLPOP list... timeout
        ! BRPOP list... timeout
        ! BRPOPLPUSH list list timeout
        ! BZMPOP timeout #zset (MIN | MAX) [COUNT count]
        ! BZPOPMAX zset... timeout
        ! BZPOPMIN zset... timeout
        ! XREAD [COUNT count] BLOCK (1 | 1 | 1 | -1 | 1.5) STREAMS stream (0 | id | $)
        ! XREADGROUP GROUP group consumer [COUNT count] BLOCK 1 [NOACK] STREAMS stream (> | > | 0)
    """,
    ),
    "server": family(
        "str",
        """
        8* SET str value
        4* ECHO value
        4* PING [value]
        2* PUBLISH channel value
        2* SPUBLISH channel value
        2* NOSUCHCOMMAND [member...]
        FLUSHDB [SYNC | ASYNC]
        FLUSHALL [SYNC | ASYNC]
    """,
    ),
}
