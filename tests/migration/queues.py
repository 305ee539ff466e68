"""Moves running BullMQ and Sidekiq applications in and out again, with the commands of the migration guide."""

import os
import re
from pathlib import Path
from unittest.mock import patch

from tests.lab import free_port, output

from .rig import until

HERE = Path(__file__).resolve().parent
GUIDE = (HERE.parents[1] / "docs/operations/migration.md").read_text()
NODE_MODULES = str(HERE.parents[1] / "target/gate/applications/node/node_modules")
PRODUCERS = [("node", HERE / "jobs.js", "produce"), ("ruby", HERE / "jobs.rb")]
WORKERS = [("node", HERE / "jobs.js", "work"), ("sidekiq", "-c", 4, "-r", HERE / "jobs.rb")]


def guide(start):
    """The guide's line that begins like this."""
    return re.search(rf"^ *({start}.*)$", GUIDE, re.MULTILINE)[1]


def there_and_back(rig):
    tls, logs = rig.directory / "tls", [rig.directory / f"{name}.jobs" for name in ("bullmq", "sidekiq")]
    output(rig.binary, "certs", tls, "--host", "localhost")
    old_port, back_port = free_port(), free_port()
    secure = ("--tls-cert-file", tls / "node.crt", "--tls-key-file", tls / "node.key", "--tls-auth-clients", "no", "--requirepass", "old")
    rig.source("--tls-port", old_port, *secure)
    rig.enter_context(patch.dict(os.environ, QUARTET_REQUIREPASS="new", REDISCLI_AUTH="old", JOBS=str(rig.directory)))
    rig.start_cluster("--tls")
    os.environ.update(QUARTET_CACERT=str(rig.data / "tls/ca.crt"), NODE_PATH=NODE_MODULES)

    def shell(start):
        source = f"rediss://localhost:{old_port}"
        line = guide(start).replace("quartet", rig.binary, 1).replace("rediss://old:6379", source).replace("old-ca.crt", str(tls / "ca.crt"))
        return rig.spawn("sh", "-c", f"cd {rig.directory} && exec {line}")

    def start(programs, password, port, ca):
        return [rig.spawn(*each, REDIS_URL=f"rediss://:{password}@localhost:{port}", CA=str(ca)) for each in programs]

    def stop(processes):
        for process in processes:
            process.terminate()
        for process in processes:
            rig.ended(process)

    def jobs(log, event):
        return sorted(re.findall(rf"^{event} (.*)\n", log.read_text(), re.MULTILINE)) if log.exists() else []

    def progress(event):
        before = {log: len(jobs(log, event)) for log in logs}
        until(lambda: all(len(jobs(log, event)) > count + 100 for log, count in before.items()), f"more jobs are {event}")

    old, new = ("old", old_port, tls / "ca.crt"), ("new", rig.nodes[0]["standalone"].split(":")[1], rig.data / "tls/ca.crt")
    producers, workers = start(PRODUCERS, *old), start(WORKERS, *old)
    progress("done")
    rig.ended(shell("quartet migrate check"))
    follower = rig.caught_up(shell("quartet migrate follow"))
    progress("done")
    rig.ended(shell("quartet migrate verify"))
    stop(workers)
    progress("added")
    rig.ended(shell("quartet migrate finish"))
    rig.ended(follower)
    stop(producers)

    producers, workers = start(PRODUCERS, *new), start(WORKERS, *new)
    progress("done")
    stop(workers)
    progress("added")
    stop(producers)
    rig.ended(shell("quartet export --rdb >"))
    rig.load(rig.directory / "dump.rdb", "--tls-port", back_port, *secure)
    workers = start(WORKERS, "old", back_port, tls / "ca.crt")
    until(lambda: all(set(jobs(log, "done")) >= set(jobs(log, "added")) for log in logs), "all jobs are done")
    stop(workers)
    assert all(jobs(log, "done") == jobs(log, "added") for log in logs)
