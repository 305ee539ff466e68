"""Cases that do what `check` and the guide advise."""

import os
from unittest.mock import patch

from tests.lab import words

from .queues import guide
from .rig import DEBUG, Rig, contents, url


def hosted_service(rig: Rig) -> None:
    """Such a service has no administrative commands, and so no PSYNC."""
    source, target = rig.source(*DEBUG), rig.cluster()
    source.require_all([words("DEBUG", "POPULATE", 1_000), words("RPUSH", "jobs", 1, 2), words("ACL", "SETUSER", "default", "-@admin")])
    report = rig.migrate("check", source, code=3)
    assert "quartet import --from-redis" in report and "has not listed its users" in report, report
    assert "quartet import --from-redis" in rig.migrate("follow", source, code=3)
    target.require_all([words("SET", "open", 1), words("DEL", "open")])
    command = guide("quartet import --from-redis").split()[1:3]
    rig.quartet(*command, url(source))
    assert contents(target) == contents(source)


def carried_over(rig: Rig) -> None:
    source = rig.source("--maxmemory", "400mb", "--maxmemory-policy", "allkeys-lru")
    source.require_all([words("ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all"), words("LOLWUT"), words("SETBIT", "long", 64 << 23, 1)])
    rig.enter_context(patch.dict(os.environ, QUARTET_REQUIREPASS="new"))
    rig.start_cluster()
    report = rig.migrate("check", source)
    assert 'note: "long"' in report and "CONFIG SET maxmemory " not in report and "lolwut" not in report.lower(), report
    assert "without that of `default`" in report

    lines, file = source.require("ACL", "LIST").leaves(), rig.directory / "users.acl"
    file.write_bytes(b"\n".join(lines))
    assert "removes the last password" in rig.quartet("users", "apply", file, "--dry-run")
    file.write_bytes(b"\n".join(line for line in lines if not line.startswith(b"user default ")))
    assert "warning" not in rig.quartet("users", "apply", file)
    client = rig.connect(rig.dev.resp(0))
    assert client.call("GET", "key").data.startswith(b"NOAUTH") and client.run(("AUTH", "shop", "secret"), ("PING",)) == "PONG"
