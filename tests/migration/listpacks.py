"""Cases for the lengths at which the encoding of a listpack's element changes. Only ordinary commands check the results."""

import re
from collections.abc import Sequence

from tests.lab import Argv, Connection, words

from .rig import DEADLINE, RELEASES, Rig

# Servers disagree about the back-length of these. The next such length is 256 MiB, which Quartet does not store.
AMBIGUOUS = (16_378, 2_097_146)
# The header grows after 63 and 4,095 bytes, and the back-length after 125.
LENGTHS = [length for boundary in (63, 125, 4_095, *AMBIGUOUS) for length in range(boundary - 6, boundary + 7)]
Reads = list[Argv]


def fill(server: Connection, lengths: Sequence[int], other_types: bool = False) -> Reads:
    """Writes each length with a neighbour, and returns a command that reads each key."""
    reads = []
    for length in lengths:
        text, key = b"x" * length, f"stream:{length}"
        server.require("XADD", key, "1-1", "body", text, "kind", "order")
        reads.append(words("XRANGE", key, "-", "+"))
        if length > 100_000 and length not in AMBIGUOUS:
            continue
        server.require("XADD", f"name:{length}", "1-1", text, "order", "last", text)
        server.require("XADD", f"name:{length}", "1-2", "kind", "order")
        reads.append(words("XREVRANGE", f"name:{length}", "+", "-"))
        if other_types:
            server.require("RPUSH", f"list:{length}", text, "order")
            server.require("HSET", f"hash:{length}", "body", text, "kind", "order")
            server.require("ZADD", f"zset:{length}", 1, text, 2, "order")
            server.require("SADD", f"set:{length}", text, "order")
            reads += [words("LRANGE", f"list:{length}", 0, -1), words("HMGET", f"hash:{length}", "body", "kind")]
            reads += [words("ZRANGE", f"zset:{length}", 0, -1, "WITHSCORES"), words("SMISMEMBER", f"set:{length}", text, "order")]
    return reads


def assert_same(one: Connection, other: Connection, reads: Reads) -> None:
    different = [read[1] for read in reads if one.require(*read) != other.require(*read)]
    assert not different, different


def restore(origin: Connection, destination: Connection, reads: Reads) -> None:
    destination.require("FLUSHALL")
    for _, key, *_ in reads:
        destination.require("RESTORE", key, 0, origin.require("DUMP", key).data)
    assert_same(origin, destination, reads)


def lengths_in(rig: Rig) -> None:
    # By default, only streams keep long elements beside others in a listpack.
    packed = ["--list-max-listpack-size", "-5", "--hash-max-listpack-value", "4mb", "--zset-max-listpack-value", "4mb"]
    if rig.kind != "debian":
        packed += ["--set-max-listpack-value", "4000000"]
    source, target = rig.source(*packed), rig.cluster("--nodes", "1")
    reads = fill(source, LENGTHS, other_types=True)
    rig.follow(source)
    source.require("RESTORE", "followed", 0, source.require("DUMP", f"stream:{AMBIGUOUS[0]}").data)
    reads.append(words("XRANGE", "followed", "-", "+"))
    rig.migrate("verify", source)
    rig.migrate("finish", source)
    assert_same(source, target, reads)
    restore(source, target, reads)
    target.require("FLUSHALL")
    source.require("SAVE")
    rig.quartet("import", *DEADLINE, source.require("CONFIG", "GET", "dir").leaves()[1].decode() + "/dump.rdb")
    assert_same(source, target, reads)


def lengths_out(rig: Rig) -> None:
    target = rig.cluster("--nodes", "1")

    def without_a_named_server(reads: Reads) -> None:
        path = rig.directory / f"{len(reads)}-sync.rdb"
        rig.ended(rig.spawn(re.sub("server$", "cli", rig.program), "-p", target.socket.getpeername()[1], "--rdb", path))
        assert_same(target, rig.load(path), reads)
        restore(target, rig.source(), reads)

    reads = fill(target, [length for length in LENGTHS if length not in AMBIGUOUS])
    assert_same(target, rig.load(rig.export()), reads)
    without_a_named_server(reads)
    ambiguous = fill(target, AMBIGUOUS)
    assert_same(target, rig.load(rig.export("--for", RELEASES[rig.kind])), reads + ambiguous)
    for _, key, *_ in ambiguous:
        assert f'"{key.decode()}" has an element' in rig.export(key.decode(), code=3)
    for vague in ("redis-8", "redis-8.8", "valkey-9"):
        assert "its full version" in rig.export("--for", vague, code=3)
    # DUMP and SYNC write the form of Redis 7.0.
    if rig.kind == "debian":
        without_a_named_server(ambiguous)
        assert any("stream element of" in log.read_text() for log in rig.data.rglob("*.log"))


def large_entries(rig: Rig) -> None:
    """Together they exceed the largest listpack that `import` reads."""
    target, ids = rig.cluster("--nodes", "1"), range(1, 71)
    for number in ids:
        target.require("XADD", "large", number, "body", b"x" * 1_000_000, "number", number)
    path = rig.export()
    target.require("FLUSHALL")
    rig.quartet("import", *DEADLINE, path)
    assert target.require("XLEN", "large").data == b"%d" % len(ids)
    assert_same(target, rig.load(path), [words("XRANGE", "large", number, number) for number in ids])
