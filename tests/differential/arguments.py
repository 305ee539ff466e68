"""The values that templates name. Pools are small, so that commands meet each other's keys and members.

No value makes a result depend on timing: an expiry is either in the past or hours away, two relative
expiries are never equal, and an idle time is either zero or more than an hour.
"""

from collections.abc import Callable
from random import Random

KEY_KINDS = ("str", "num", "bits", "hll", "list", "set", "zset", "lex", "hash", "stream", "geo")
TAG = b"{t}"
# 2100-01-01. Absolute expiries lie beyond it, relative ones before it.
FAR_FUTURE_S = 4_102_444_800
WRONG_TYPE_PROBABILITY = 0.03

MAX, MIN = b"9223372036854775807", b"-9223372036854775808"
MEMBERS = [b"a", b"b", b"c", b"d", b"ab", b"1", b"2", b"3", b"10", b"-4", b"2.5", b"", b"\xff\r\n\x80", "é".encode(), b"m" * 70]
NUMBERS = b"0 1 2 3 7 10 -4 2.5 1e2 -0.25".split()
SCORES = b"0 1 1 2 2 3 5 -1 -2 1.5 2.25 0.1 3.3 1e3 1e17 1e-7 123456789012 inf -inf +inf -0".split()
JUNK = [b"", b"x", b"1.5", b"-1", b"0", b" 1", b"+1", b"01", b"1e3", b"nan", b"(", b"\xfe", b"9223372036854775808", MAX, MIN]

POOLS: dict[str, list[bytes]] = {
    "member": MEMBERS,
    "field": [*MEMBERS[:7], b"", b"f\x00\xfe"],
    "number": NUMBERS,
    "integer": [*b"0 1 1 -1 2 5 -7 100 4294967296".split(), MAX, MIN],
    "float": b"0 1 -1 0.5 0.1 -2.25 3.0e3 1e-5 10.50 1e17 .5 5. inf".split(),
    "score": SCORES,
    "weight": b"0 1 2 -1 0.5 3 inf".split(),
    "min": b"-inf -inf 0 1 (1 2 (0 -2 1.5 (-inf".split(),
    "max": b"+inf +inf inf 2 (2 3 5 (5 1 1e3 (+inf".split(),
    "lexmin": b"- - - [a (a [1 [ab ( [c +".split(),
    "lexmax": b"+ + + [c (c [b (ab [2 [ -".split(),
    "index": b"0 0 0 1 1 2 3 5 -1 -1 -1 -2 -3 -5 100 -100".split(),
    "count": b"0 1 1 2 2 3 5 100".split(),
    "positive": b"1 1 2 3 5 100".split(),
    "signed": b"0 1 2 3 20 -1 -2 -3 -20".split(),
    # Strings span several chunks, and stay within the limit of LCS.
    "offset": b"0 0 1 2 5 7 8 15 33 100 1000 1023 1024 2047 2048 2500 3000".split(),
    "slot": b"0 1 7 8 13 64 100 8187 20000 #0 #1 #3".split(),
    "encoding": b"u1 u4 u8 u16 u63 i1 i5 i8 i32 i64 u64".split(),
    "pattern": [b"*", b"a*", b"?", b"*1", b"[a-c]*", b"[^a]*", b"\\a", b"*s*0", b"{t}*", b"*\xff*", b"[1-", b"**?"],
    "type": b"string list set zset hash stream STRING".split(),
    "past": b"0 -1 -100".split(),
    "pastat": b"1 1000 1000000".split(),
    "group": b"g g g h".split(),
    "consumer": b"alice bob".split(),
    "minidle": b"0 0 0 5000000".split(),
    "idle": b"0 10000000 20000000".split(),
    "unit": b"m km km KM mi ft".split(),
    "distance": b"0 1 50 200 500 3000 20000 100000.5".split(),
    "channel": [b"news", b"news.a", b"other", b"", b"\xff\x00"],
    "channels": b"* news* n?ws *.a [o]ther".split(),
    "timeout": b"0.001 0.001 0.001 0.001 0.001 0.002 1e-3 -1 x".split(),
    "junk": JUNK,
}


def keys_of(kind: str, tagged: bool) -> list[bytes]:
    """Without the hash tag, the keys of a kind are in different shards."""
    prefix = (TAG if tagged else b"") + kind.encode()
    return [prefix + b"0", prefix + b"1", prefix + b"\xff 2"]


class Arguments:
    """Draws values for one seed, and records the keys of the current command."""

    def __init__(self, random: Random, kinds: list[str]) -> None:
        self.random = random
        self.kinds = kinds
        self.tagged = False
        self.keys: list[bytes] = []
        self.kind = kinds[0]
        self.last_id = 0
        self.used_ttls: set[int] = set()
        self.computed: dict[str, Callable[[], bytes]] = {
            "key": lambda: self.key(self.kind),
            "value": self.value,
            "seconds": lambda: b"%d" % self.ttl_s(),
            "millis": lambda: b"%d" % (self.ttl_s() * 1000),
            "at": lambda: b"%d" % (FAR_FUTURE_S + random.randrange(4) * 1000),
            "atmillis": lambda: b"%d" % (FAR_FUTURE_S * 1000 + random.choice((0, 1, 499, 500, 1_000_000))),
            "newid": self.new_id,
            "id": lambda: b"%d-%d" % (self.recent_id(), random.random() < 0.1),
            "start": lambda: self.id_bound(b"-"),
            "end": lambda: self.id_bound(b"+"),
            "longitude": lambda: self.coordinate(13, 180),
            "latitude": lambda: self.coordinate(38, 85),
            "element": lambda: b"e%d" % random.randrange(300),
            "weights": lambda: self.prefix() + b"w:*",
            "fields": lambda: self.prefix() + b"h:*->f",
            "weightkey": lambda: self.named_key(self.prefix() + b"w:" + random.choice(NUMBERS + MEMBERS[:4])),
            "fieldkey": lambda: self.named_key(self.prefix() + b"h:" + random.choice(NUMBERS + MEMBERS[:4])),
        }

    def begin_command(self) -> None:
        self.keys = []
        self.kind = self.random.choice(self.kinds)

    def draw(self, name: str) -> bytes:
        if name in KEY_KINDS:
            return self.key(name)
        return self.random.choice(POOLS[name]) if name in POOLS else self.computed[name]()

    def prefix(self) -> bytes:
        return TAG if self.tagged else b""

    def key(self, kind: str) -> bytes:
        if self.random.random() < WRONG_TYPE_PROBABILITY:
            kind = self.random.choice(self.kinds)
        return self.named_key(self.random.choices(keys_of(kind, self.tagged), (4, 3, 1))[0])

    def named_key(self, key: bytes) -> bytes:
        self.keys.append(key)
        return key

    def value(self) -> bytes:
        if self.random.random() < 0.25:
            # No value is `*`: that word marks an automatic stream ID.
            return self.random.randbytes(self.random.choice((2, 5, 9, 50, 300)))
        return self.random.choice(MEMBERS)

    def ttl_s(self) -> int:
        while (ttl := self.random.randrange(1, 100_000) * 10_000) in self.used_ttls:
            pass
        self.used_ttls.add(ttl)
        return ttl

    def new_id(self) -> bytes:
        self.last_id += self.random.random() < 0.9
        return self.random.choice((b"%d-0", b"%d-0", b"%d", b"%d-*", b"%d-1")) % self.last_id

    def recent_id(self) -> int:
        return max(0, self.last_id + 1 - int(self.random.expovariate(1 / 8)))

    def id_bound(self, extreme: bytes) -> bytes:
        if self.random.random() < 0.5:
            return extreme
        return self.random.choice((b"%d", b"%d-0", b"(%d-0", b"(%d", b"%d-1")) % self.recent_id()

    def coordinate(self, center: int, limit: int) -> bytes:
        """Mostly within one region, and a few beyond the valid range."""
        if self.random.random() < 0.85:
            return b"%.6f" % self.random.uniform(center - 2, center + 2)
        return b"%.6f" % self.random.uniform(-limit * 1.05, limit * 1.05)
