"""Cases about the data: every type in and out again, every command, expiry, and what cannot be migrated."""

import os
import re
import time
from random import Random

from tests.differential import aof
from tests.differential.generator import Generator
from tests.differential.templates import FAMILIES
from tests.lab import frozen, words

from .queues import GUIDE
from .rig import DEBUG, Rig, until

LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
LATER_MS = 4_102_444_800_000


def fill(server, prefix):
    lines = f"""SET #text v PXAT {LATER_MS}, INCR #count, PFADD #visitors a b c, SETBIT #bits 80000000 1, ZADD #scores -inf a 0.1 b,
        XADD #events 1-1 a 1, XADD #events 2-1 b 2 c 3, XGROUP CREATE #events g 0, XREADGROUP GROUP g c STREAMS #events >,
        XDEL #events 1-1, PEXPIREAT #events {LATER_MS}, XGROUP CREATE #empty g $ MKSTREAM, SELECT 15, SADD #set 1 2, SELECT 0"""
    for line in lines.replace("#", prefix).split(","):
        server.require(*line.split())
    for name in ("RPUSH", "SADD", "HSET", "ZADD"):
        server.require(name, prefix.encode() + b"\xff" + name.encode(), *range(20_000))
    server.pipeline([words("XADD", f"{prefix}log", "MAXLEN", "~", 250, "LIMIT", 100, "*", "n", n) for n in range(600)])
    return not server.call("HSETEX", f"{prefix}fields", "PXAT", LATER_MS, "FIELDS", 1, "f", "v").is_error


def round_trip(rig):
    source, target = rig.source(*DEBUG), rig.cluster(cores=2)
    has_field_expiries = fill(source, "copied:")
    source.require("FUNCTION", "LOAD", LIBRARY)
    assert "no problems found" in rig.migrate("check", source)
    follower = rig.follow(source)
    fill(source, "followed:")
    assert "none differs" in rig.migrate("verify", source)
    assert "CONFIG SET min-replicas-to-write 0" in rig.migrate("finish", source)
    rig.ended(follower)
    assert source.call("SET", "late", 1).data.startswith(b"NOREPLICAS") and target.require("FCALL", "one", 0).data == b"1"

    if has_field_expiries:
        assert "--for" in rig.export(code=3)
    version = ("--for", {"redis": "redis-8", "debian": "redis-7.0", "valkey": "valkey-9"}[rig.kind])
    rig.quartet("backup", rig.directory / "backups")
    files = [rig.export(*version), rig.export(*version, "--from", rig.directory / "backups", QUARTET_AT="127.0.0.1:1")]
    if rig.kind != "valkey":
        files.append(rig.directory / "sync.rdb")
        rig.ended(rig.spawn(re.sub("server$", "cli", rig.program), "-p", target.socket.getpeername()[1], "--rdb", files[-1]))
    checks = ["DEBUG DIGEST", "FUNCTION LIST WITHCODE", "PEXPIRETIME copied:events", "XPENDING followed:events g"]
    checks = [words(*line.split()) for line in [*checks, "HPEXPIRETIME copied:fields FIELDS 1 f", "XINFO GROUPS copied:events"]]
    for path in files:
        assert rig.load(path, *DEBUG).pipeline(checks) == source.pipeline(checks), path
    assert "database 15" in rig.export(*version, "--slots", "0-8000", code=3)
    halves = [rig.load(rig.export(*version, "--db", 0, "--slots", slots)) for slots in ("0-8000", "8001-16383")]
    assert sorted(key for half in halves for key in half.require("KEYS", "*").leaves()) == sorted(source.require("KEYS", "*").leaves())


def copy_from_disk(rig: Rig) -> None:
    """The file then has a length instead of an end mark. This is the default of Redis 6.2."""
    source, _ = rig.source("--repl-diskless-sync", "no"), rig.cluster()
    fill(source, "copied:")
    rig.drain(source, rig.follow(source))
    rig.migrate("verify", source)


def small_differences(rig: Rig) -> None:
    """`verify` reads small keys of every type in pipelines, and never through the RDB parser."""
    source, target = rig.source(), rig.cluster()
    lines = f"""SET string a, RPUSH list a b, SADD set a, ZADD zset 1 a, HSET hash f a, HSET fields f a, XADD stream 1-1 f a,
        XADD last 1-1 f a, XADD pending 1-1 f a, XGROUP CREATE pending g 0, XREADGROUP GROUP g c STREAMS pending >, RPUSH long{" a" * 300}"""
    for line in lines.split(","):
        source.require(*line.split())
    rig.follow(source)
    rig.migrate("verify", source)
    assert b"cmdstat_dump" not in source.require("INFO", "commandstats").data
    lines = f"""SET string b, LSET list 1 c, SADD set b, ZADD zset 2 a, HSET hash f b, HPEXPIREAT fields {LATER_MS} FIELDS 1 f,
        XDEL stream 1-1, XSETID last 2-1, XACK pending g 1-1, LSET long 299 b"""
    target.require("QUARTET", "MIGRATION", "ATTACH")
    for line in lines.split(","):
        target.require(*line.split())
    output = rig.migrate("verify", source, code=3)
    assert all(f'"{line.split()[1]}": its value' in output for line in lines.split(",")), output


def generated_commands(rig):
    """The oracle is a real replica, because Redis does not replicate everything."""
    source, _ = rig.source(), rig.cluster()
    replica, follower, writer = rig.replica(source), rig.follow(source), rig.connect(source.socket.getpeername())
    for seed in range(1, 1 + int(os.environ.get("SEEDS", "3"))):
        generator = Generator(Random(seed), list(FAMILIES))
        source.require("FLUSHALL")
        for _ in range(aof.ROUNDS):
            batch = aof.batch(generator, writer, {"keys": aof.EXTRA["keys"][:2]})
            # Redis 7 sorts an empty string as 0. The others and Quartet reject it, which stops a migration.
            writer.pipeline([argv for argv in batch if rig.kind != "debian" or b"SORT" not in map(bytes.upper, argv)])
        rig.drain(source, follower)
        source.require("WAIT", 1, 0)
        rig.migrate("verify", replica)


def renewed_keys_applied_late(rig):
    source, target = rig.source(*DEBUG), rig.cluster()
    blocked = rig.node(1)
    blocked.send([words("BLPOP", "jobs", 0)])
    observer = rig.node(1)
    until(lambda: observer.info("clients", "blocked_clients") == "1", "the client is blocked")
    follower, keys = rig.follow(source), [f"session:{number}" for number in range(300)]
    with frozen(follower.pid):
        for key in keys:
            # Nothing expires inside a transaction of the source.
            life = [("HSET", "new", "n", 1), ("PEXPIRE", "new", 50), ("HINCRBY", "new", "n", 1), ("RENAME", "new", key)]
            source.pipeline([words(*each) for each in (("MULTI",), *life, ("PEXPIREAT", key, LATER_MS), ("EXEC",))])
        source.require("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        source.pipeline([words("SET", "overdue", 1, "PX", 50), words("RPUSH", "jobs", 1)])
        time.sleep(0.1)
    rig.drain(source, follower)
    assert target.require("EXISTS", "overdue", "jobs").data == b"2"
    for line in ("SET k v", "SET@eventual k v", "INCR@causal k", "FLUSHALL", "BLPOP jobs 0", "EVAL return(redis.call('DEL','jobs')) 0"):
        assert observer.call(*line.split()).data.startswith(b"READONLY"), line
    assert "read_only" in rig.ended(rig.spawn("curl", "-sX", "PUT", f"http://{rig.nodes[2]['http']}/kvs/k"))
    assert "\nquartet_migrating 1" in rig.ended(rig.spawn("curl", "-s", f"http://{rig.nodes[2]['http']}/metrics"))
    assert "migration" in rig.quartet("status") and b'"migrating"' in target.require("QUARTET", "DOCTOR").data
    rig.migrate("finish", source)
    assert {reply.data for reply in target.pipeline([words("HGET", key, "n") for key in keys])} == {b"2"}
    assert target.require("GET", "overdue").is_nil and observer.require("LPOP", "jobs").data == b"1"


def restored_backup(rig):
    """It has no hold on expiry, so a follower must not resume there."""
    source, backup, data = rig.source(), str(rig.directory / "backup"), str(rig.directory / "restored")
    rig.cluster()
    source.require("SET", "key", 1)
    rig.follow(source)
    rig.quartet("backup", backup)
    assert "migration=" not in rig.quartet("restore", backup, "--data", data)


def obstacles(rig):
    source, target = rig.source("--databases", 20), rig.cluster()
    source.pipeline([words("SET", "kept", 1), words("RPUSH", "big:list", b"x" * (9 << 20)), words("SWAPDB", 5, 6)])
    source.pipeline([words("SELECT", 17), words("SET", "big:far", 1), words("SELECT", 0)])
    target.require("SET", "old", 1)
    report = rig.migrate("check", source, code=3)
    assert all(word in report for word in ('"big:list"', "database 17", "SWAPDB", "not empty")), report
    assert "not empty" in rig.migrate("follow", source, code=3) and target.require("DEL", "old").data == b"1"
    assert '"big:list"' in rig.migrate("follow", source, code=3)

    follower = rig.follow(source, "--skip", "big:*")
    source.pipeline([words("MSET", "big:1", 1, "small", 1), words("RPUSH", "huge", b"x" * (9 << 20))])
    for output in (rig.ended(follower, 3), *(rig.migrate(action, source, code=3) for action in ("follow", "verify", "finish"))):
        assert '"huge"' in output, output
    assert sorted(target.require("KEYS", "*").leaves()) == [b"kept", b"small"]

    source.pipeline([words("DEL", "huge"), words("SET", "after", 1)])
    follower = rig.follow(source, "--copy-again")
    assert "not from" in rig.migrate("finish", rig.source(), code=3)
    target.require("QUARTET", "MIGRATION", "ATTACH")
    target.pipeline([words("SET", "kept", "x"), words("DEL", "small"), words("EXPIRE", "after", 999), words("SET", "extra", 1)])
    for output in (rig.migrate(action, source, code=3) for action in ("verify", "finish")):
        assert all(text in output for text in ('"kept": its value', '"small": it is missing', '"after": its expiry', '"extra"')), output
    source.require("INCR", "kept")
    until(lambda: target.require("GET", "kept").data == b"2", "the key of the failed command is repaired")
    rig.quartet("migrate", "abort")
    rig.ended(follower, 3)
    rig.node(1).require("SET", "open", 1)


def permissions(rig):
    source, target = rig.source("--rename-command", "CONFIG", ""), rig.cluster()
    renamed = rig.source("--rename-command", "PSYNC", "FEED")
    assert "--psync-command" in rig.migrate("follow", renamed, code=3)
    assert "without an offset" in rig.migrate("follow", renamed, "--psync-command", "FEED", code=3)
    rig.migrate("abort", renamed)
    source.require("ACL", "SETUSER", "default", "-@all", *re.search(r"`(~\* .*)`", GUIDE)[1].replace("+config ", "").split())
    rig.follow(source)
    rig.migrate("verify", source)
    assert "--writers-stopped" in rig.migrate("finish", source, code=3)
    rig.migrate("finish", source, "--writers-stopped")
    assert target.call("QUARTET", "FEED", "GET", "plan").is_error and target.call("SYNC").is_error
    target.require("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+@all", "-quartet|backup")
    assert target.pipeline([words("AUTH", "reader", "x"), words("REPLCONF", "rdb-only", 1), words("SYNC")])[2].data.startswith(b"NOPERM")

    rig.node(0).require("SETBIT", "large", 2**29, 1)
    for stalled in (rig.node(0), rig.node(0)):
        stalled.require("REPLCONF", "rdb-only", 1)
        stalled.send([words("SYNC")])
        assert stalled.reader.read(1) in b"\n$"
    third = rig.node(0).pipeline([words("REPLCONF", "rdb-only", 1), words("SYNC"), words("SET", "k", 1)])
    assert [reply.data.split()[0] for reply in third] == [b"OK", b"TRYAGAIN", b"OK"]
