"""Cases in which the source has a replica."""

import json

from tests.lab import Connection, frozen, words

from .faults import assert_equal, counted
from .rig import DEBUG, Rig, until


def replicate(primary: Connection) -> None:
    """Waits until the replica has this connection's writes."""
    primary.require("WAIT", 1, 0)


def followed_replica(rig: Rig) -> None:
    """A replica's stream continues in the database that its primary has selected last."""
    primary, target = rig.source(), rig.cluster()
    replica = rig.replica(primary)
    primary.pipeline([words("SET", "n", "db0"), words("SELECT", 1), words("SET", "n", 1)])
    replicate(primary)
    report = rig.migrate("check", replica)
    follower = rig.follow(replica)
    primary.require("SET", "n", 2)
    replicate(primary)
    rig.migrate("verify", replica)
    follower.end()
    primary.require("RPUSH", "jobs", "a")
    follower = rig.follow(replica)
    assert "is a replica" in report and "name its primary" in rig.migrate("finish", replica, code=3)
    rig.migrate("finish", primary)
    rig.ended(follower)
    for database in (0, 1):
        checks = [words("SELECT", database), words("GET", "n"), words("LRANGE", "jobs", 0, -1)]
        assert target.pipeline(checks) == primary.pipeline(checks)


def disconnected_replica(rig: Rig) -> None:
    primary, target = rig.source(), rig.cluster()
    replica = rig.replica(primary)
    follower = rig.follow(replica)
    with frozen(int(primary.info("server", "process_id"))):
        replica.require("CLIENT", "KILL", "TYPE", "master")
        for action in ("verify", "check"):
            assert "no link to its primary" in rig.migrate(action, replica, code=5)
        until(lambda: "no link to its primary" in follower.log.read_text(), "the follower reports the outage")
        until(lambda: json.loads(target.require("QUARTET", "STATUS").data)["process"]["migration_lag_ms"] > 3000, "the lag grows")
    primary.pipeline(counted(1))
    rig.drain(primary, follower)
    rig.migrate("verify", replica)
    rig.migrate("finish", primary)
    assert_equal(primary, target)


def expired_on_replica(rig: Rig) -> None:
    """The replica hides a key whose deletion its primary has yet to send."""
    primary, target = rig.source(*DEBUG), rig.cluster()
    replica = rig.replica(primary)
    follower = rig.follow(replica)
    primary.require("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    primary.require("SET", "overdue", 1, "PX", 50)
    rig.drain(primary, follower)
    until(lambda: replica.require("GET", "overdue").is_nil, "the key has expired")
    assert target.require("GET", "overdue").data == b"1"
    rig.migrate("verify", replica)
    target.pipeline([words("QUARTET", "MIGRATION", "ATTACH"), words("EXPIRE", "overdue", 9999)])
    assert "only in Quartet" in rig.migrate("verify", replica, code=3)


def planned_failover(rig: Rig) -> None:
    """`FAILOVER` must wait for the real replica, although the follower has every write first."""
    old, target = rig.source(), rig.cluster()
    new, follower = rig.replica(old), rig.follow(old)
    with frozen(int(new.info("server", "process_id"))):
        old.pipeline(counted(1))
        rig.drain(old, follower)
        acknowledgements = old.require("WAIT", 1, 1000).data
        old.require("FAILOVER")
        rig.migrate("verify", old)
        assert (old.info("replication", "master_failover_state"), acknowledgements) == ("waiting-for-sync", b"0")
    until(lambda: old.info("replication", "master_failover_state") == "no-failover", "the failover has ended")
    with rig.writing(new, counted):
        rig.drain(new, follower)
        rig.migrate("finish", new)
    assert_equal(new, target)
    assert "replacing the copy" not in rig.ended(follower)
