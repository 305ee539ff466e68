"""Cases in which the cluster cannot run a command of the source. None may cost a second copy."""

from tests.lab import Connection, frozen, words

from .rig import Rig, contents, url

LONG = b"x" * (9 << 20)


def write_large(source: Connection, run: int) -> None:
    """Commands beyond Quartet's limits, and others that read the keys which they have written."""
    names = [f"many:{number}" for number in range(70_000)]
    source.require("MSET", *(word for name in names for word in (name, run)))
    source.require("DEL", *names[3:])
    source.require_all([words("SET", "long", LONG, "EX", 3600), words("APPEND", "long", run), words("COPY", "long", f"copy:{run}", "DB", 3)])
    source.require("SADD", "members", *(f"{run}:{number}" for number in range(70_000)))
    source.require("SUNIONSTORE", "members", "members", *(f"none:{number}" for number in range(70_000)))
    source.require_all([words("SMOVE", "members", "chosen", f"{run}:1"), words("SUNIONSTORE", "union", "chosen", "small")])
    source.require_all([words("RPUSH", "queue", bytes(2**20))] * 10 + [words("RPUSH", "queue", run), words("LPOP", "queue", 10)])


def large_commands(rig: Rig) -> None:
    source, target = rig.source(), rig.cluster()
    source.require("SADD", "small", "a")
    follower = rig.follow(source)
    write_large(source, 1)
    rig.drain(source, follower)
    rig.migrate("verify", source)
    # The follower lags here, so it reads keys that are ahead of its stream.
    with rig.writing(source, lambda number: [words("APPEND", "long", "y"), words("SADD", "members", number)]):
        with frozen(follower.pid):
            write_large(source, 2)
        rig.drain(source, follower)
        rig.migrate("finish", source)
    assert contents(target) == contents(source) and source.info("stats", "sync_full") == "1"
    assert target.run(("SELECT", 3), ("STRLEN", "copy:2")) == source.run(("SELECT", 3), ("STRLEN", "copy:2")) > len(LONG)


def unknown_commands(rig: Rig) -> None:
    """A server rejects those that it lacks too. The last lines involve skipped keys."""
    source, target = rig.source(), rig.cluster()
    follower = rig.follow(source, "--skip", "tmp:*")
    lines = """XADD s 1-1 f a, XADD s 2-1 f b, XADD s 3-1 f c, XGROUP CREATE s g 0, XREADGROUP GROUP g c COUNT 2 STREAMS s >, XACK s g 1-1,
        INCREX n BYINT 5, XADD s MAXLEN 1 ACKED 4-1 f d, XTRIM s MAXLEN 2 DELREF, ZADD a 1 x 2 y, ZADD b 3 x, ZUNIONSTORE c 2 a b AGGREGATE COUNT,
        ZINCRBY c 1 x, SET tmp:1 in, RENAME tmp:1 arrived, SET left out, RENAME left tmp:2"""
    source.pipeline([words(*line.split()) for line in lines.split(",")])
    rig.drain(source, follower)
    rig.migrate("finish", source)
    assert contents(target) == {name: value for name, value in contents(source).items() if name != b"tmp:2"}
    assert target.do("XPENDING", "s", "g") == source.do("XPENDING", "s", "g") and source.info("stats", "sync_full") == "1"


def released_entries(rig: Rig) -> None:
    """Commands that the cluster has need no repair. A server that lacks them rejects them."""
    source, target = rig.source(), rig.cluster()
    lines = """XGROUP CREATE KEY g 0 MKSTREAM, XADD KEY 1 f a, XADD KEY 2 f b, XADD KEY 3 f c, XADD KEY 4 f d, XADD KEY 5 f e,
        XREADGROUP GROUP g c STREAMS KEY >, XNACK KEY g FATAL IDS 3 2 3 4, XREADGROUP GROUP g d COUNT 1 CLAIM 99999 STREAMS KEY >,
        XTRIM KEY MINID 2 DELREF, XACK KEY g 5, XADD KEY MINID 6 ACKED 6 f g, HSETEX KEY:h NX FIELDS 1 f v, ZADD KEY:z 7 m,
        ZUNIONSTORE KEY:z 2 KEY:z KEY:z AGGREGATE COUNT"""
    source.pipeline([words(*line.split()) for line in lines.replace("KEY", "copied").split(",")])
    source.require("ACL", "SETUSER", "default", "-dump")
    follower = rig.follow(source)
    source.pipeline([words(*line.split()) for line in lines.replace("KEY", "followed").split(",")])
    rig.drain(source, follower)
    # Redis 7.0 does not replicate what a group has read.
    assert ("lag" in rig.migrate("verify", source)) == (rig.kind == "debian")
    rig.migrate("finish", source)
    assert contents(target) == contents(source)
    for key in ("copied", "followed"):
        pending = [[row[:2] + row[3:] for row in side.do("XPENDING", key, "g", "-", "+", 9)] for side in (source, target)]
        assert pending[0] == pending[1] and target.do("XPENDING", key, "g") == source.do("XPENDING", key, "g")
        assert len(target.do("XINFO", "CONSUMERS", key, "g")) == len(source.do("XINFO", "CONSUMERS", key, "g"))


def unrepaired_key(rig: Rig) -> None:
    """The marks outlive the follower, and `finish` does not pass them."""
    source, target = rig.source(), rig.cluster()
    follower = rig.follow(source, "--skip", "tmp:*")
    source.require_all([words("ACL", "SETUSER", "default", "-dump"), words("SET", "tmp:1", "in"), words("RENAME", "tmp:1", "arrived")])
    assert "allow DUMP" in rig.ended(follower, 3)
    rig.quartet("migrate", "finish", url(source), "--deadline", "2s", code=3)
    source.require_all([words("ACL", "SETUSER", "default", "+dump"), words("APPEND", "arrived", "!")])
    rig.follow(source)
    rig.migrate("finish", source)
    assert target.require("GET", "arrived").data == b"in!" and source.info("stats", "sync_full") == "1"
