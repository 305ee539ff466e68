"""Migrates a Sentinel group whose application keeps doing what it always does. It prints the length of the switch."""

import os
import re
import time

from tests.differential import topologies
from tests.lab import Connection, Process, repeating, words

from .queues import HERE, NODE_MODULES
from .rig import Rig, contents, until

SCALE = int(os.environ.get("SCALE", "1"))
MEMBERS, FIELDS, DELETED = 1_000_000 * SCALE, 100_000 * SCALE, 70_000
CHUNK = 10_000


def fill(source: Connection) -> bool:
    """Returns whether fields expire. They do so one after another, over half an hour times the scale."""
    for first in range(0, MEMBERS, CHUNK):
        source.require("ZADD", "ranking", *(word for member in range(first, first + CHUNK) for word in (member % 997, member)))
    commands = [words("HSETEX", "sessions", "PX", 1 + field * 1_800_000 * SCALE // FIELDS, "FIELDS", 1, field, "v") for field in range(FIELDS)]
    return not any(reply.is_error for first in range(0, FIELDS, CHUNK) for reply in source.pipeline(commands[first : first + CHUNK]))


def busy_sentinel_group(rig: Rig) -> None:
    source, target = rig.source(), rig.cluster()
    address = source.socket.getpeername()
    rig.replica(source)
    sentinel = rig.connect(rig.enter_context(topologies.redis_sentinel(rig.program, address)))
    has_expiring_fields = fill(source)
    names, cleaner, log = [f"page:{number}" for number in range(DELETED)], rig.connect(address), rig.directory / "bullmq.jobs"

    def bullmq(role: str, port: object) -> Process:
        return rig.spawn("node", HERE / "jobs.js", role, REDIS_URL=f"redis://localhost:{port}", JOBS=str(rig.directory), NODE_PATH=NODE_MODULES)

    def jobs(event: str) -> list[str]:
        return sorted(re.findall(rf"^{event} (.*)\n", log.read_text(), re.MULTILINE))

    def clear_pages() -> None:
        cleaner.pipeline([words("MSET", *(word for name in names[::100] for word in (name, 1))), words("DEL", *names)])

    producer, worker = bullmq("produce", address[1]), bullmq("work", address[1])
    with repeating([clear_pages], 15), rig.writing(source, lambda number: [words("ZINCRBY", "ranking", 1, number * 7919 % MEMBERS)]):
        follower = rig.follow(sentinel)
        rig.migrate("verify", sentinel)
        worker.terminate()
        rig.ended(worker)
        print(re.findall("finished: .*", rig.migrate("finish", sentinel))[0], flush=True)
    rig.ended(follower)
    producer.terminate()
    rig.ended(producer)
    assert source.info("stats", "sync_full") == "2", "the replica and the follower need one copy each"

    now_ms = int(time.time() * 1000)
    copy, original = contents(target), contents(source)
    if has_expiring_fields:
        # The reads of both sides end within two thirds of that time, and the fields that outlive them must be equal.
        lasting = [field for field in original[b"sessions"] if int(field) >= FIELDS * 2 // 3]
        for first in range(0, len(lasting), CHUNK):
            command = ("HPEXPIRETIME", "sessions", "FIELDS", len(lasting[first : first + CHUNK]), *lasting[first : first + CHUNK])
            assert target.do(*command) == source.do(*command) and min(source.do(*command)) > now_ms
        assert lasting and original.pop(b"sessions").items() <= copy.pop(b"sessions").items()
    assert copy == original and len(copy[b"ranking"]) == MEMBERS

    worker = bullmq("work", rig.nodes[0]["standalone"].split(":")[1])
    until(lambda: set(jobs("done")) >= set(jobs("added")), "all jobs are done")
    assert jobs("done") == jobs("added") != []
