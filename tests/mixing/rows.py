"""What mixed levels must do to one key.

A step is `node: command`, with an optional `-> reply`. `$` is the key, and `@w` is each weak level.
`here` is the node that makes the weak writes, and `there` is another one. Alternatives are separated by `|`.
Commas separate the commands of a `MULTI`, and the step `pause: 2` waits for two seconds.
"""

from typing import NamedTuple


class Row(NamedTuple):
    steps: str
    # Reads and their replies, once all writes are resolved. TTL is in days, CONFLICTS counts the records,
    # and REPLY is the reply to the last step.
    result: str
    # Strong writes that all nodes have before the steps.
    setup: str = ""
    # Whether each step continues the session of the previous one. The weak level is then `causal`.
    passes_token: bool = False
    # Whether each step continues the session of the previous one at its node.
    keeps_sessions: bool = False

    def __str__(self) -> str:
        return (f"{self.setup}; then " if self.setup else "") + self.steps + (" (with a token)" if self.passes_token else "")


# `any` is each node in turn. The other keys of MSET are in two different shards.
HEALTHY = (
    Row("any: SET $ a; here: SET@w $ b", "GET $ -> b"),
    Row("any: MSET $ a {a}$ a {b}$ a; here: SET@w $ b", "GET $ -> b"),
    Row("any: SADD $ x; here: SREM@w $ x", "EXISTS $ -> 0"),
    Row("any: INCR $; here: EXPIRE@w $ 86400", "TTL $ -> 1d"),
    Row("any: INCR $; here: EXPIRE@w $ 86400 NX", "TTL $ -> 1d"),
    Row("any: DEL $; here: HSET@w $ f 1", "HGETALL $ -> f 1", setup="HSET $ old 1"),
    Row("any: DEL $; here: GETEX@w $ EX 172800", "EXISTS $ -> 0", setup="SET $ a EX 86400"),
    Row("here: SET@w $ 5; here: INCR $ -> 6", "GET $ -> 6"),
    Row("here: INCR@w $; here: DEL $ -> 1", "EXISTS $ -> 0"),
    Row("here: RPUSH@w $ x; here: DEL $ -> 1", "EXISTS $ -> 0"),
    # A SET that is overtaken loses, unless the two writes are in the same millisecond.
    Row("here: SET@w $ 5; there: INCR $", "GET $; CONFLICTS $; REPLY -> 6 0 6 | 5 0 1 | 1 1 1"),
    Row("here: INCR@w $; there: DEL $", "EXISTS $; REPLY -> 0 1 | 1 0"),
    Row("here: RPUSH@w $ x; there: DEL $", "LLEN $; REPLY -> 0 1 | 1 0"),
    Row("here: SET@w $ 5; there: INCR $ -> 6", "GET $ -> 6", passes_token=True),
    Row("here: INCR@w $; there: DEL $ -> 1", "EXISTS $ -> 0", passes_token=True),
    Row("here: RPUSH@w $ x; there: DEL $ -> 1", "EXISTS $ -> 0", passes_token=True),
)

# `here` is isolated, and has all shards.
PARTITIONED = (
    Row("there: HSET $ price 2; here: HSET@w $ shelf 2", "HMGET $ price shelf -> 2 2", setup="HSET $ price 1 shelf 1"),
    Row("there: EXPIRE $ 86400; here: HSET@w $ shelf 2", "HMGET $ price shelf; TTL $ -> 1 2 1d", setup="HSET $ price 1 shelf 1"),
    Row("there: SET $ a; here: SET@w $ b", "GET $; CONFLICTS $ -> a 1"),
    Row("there: DEL $; here: GETEX@w $ EX 172800 -> a", "EXISTS $ -> 0", setup="SET $ a EX 86400"),
    Row("here: SET@w $ b EX 86400; there: GETEX@w $ EX 259200 -> a", "GET $; TTL $ -> b 3d", setup="SET $ a EX 172800"),
)

# `here` is isolated, and has no replica of the key. `{$}other` is in the key's slot.
HINTED = (
    Row("here: SET@w $ b", "GET $ -> b", setup="SET $ a"),
    Row("here: DEL@w $", "EXISTS $ -> 0", setup="SET $ a"),
    Row("here: SREM@w $ x", "SMEMBERS $ -> y", setup="SADD $ x y"),
    Row("here: EXPIRE@w $ 86400", "TTL $ -> 1d", setup="SET $ a"),
    Row("here: MULTI@w HSET $ pears 2, EXPIRE $ 86400", "HMGET $ apples pears; TTL $ -> 1 2 1d", setup="HSET $ apples 1"),
    Row("there: SET {$}other a PX 1; here: SET@w $ b", "GET $ -> b"),
    Row("there: HSET $ price 2; here: HSET@w $ shelf 2", "HMGET $ price shelf -> 2 2", setup="HSET $ price 1 shelf 1"),
    Row("there: HSET $ price 2; here: HSET@w $ price 3", "HGET $ price; CONFLICTS $ -> 2 1", setup="HSET $ price 1"),
    Row("there: SET $ c; here: SET@w $ b", "GET $; CONFLICTS $ -> c 1", setup="SET $ a"),
)
