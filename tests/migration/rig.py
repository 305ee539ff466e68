"""The servers and commands of one case. Everything that a case starts ends with it.

Redis and Valkey run with their default settings. A case changes a setting only to test that setting.
"""

import itertools
import os
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.lab import (
    INSTALLED_REDIS,
    TOOLS,
    Connection,
    DevCluster,
    Process,
    eventually,
    memory_directory,
    quartet_binary,
    repeating,
    scratch,
    start_redis,
)

# Only a hang reaches these limits.
LIMIT_S = int(os.environ.get("LIMIT_S", "180"))
DEADLINE = ("--deadline", "30s")
PROGRAMS = {
    "redis": str(INSTALLED_REDIS),
    "debian": "/usr/bin/redis-server",
    "valkey": str(TOOLS / "valkey/bin/valkey-server"),
}
RELEASES = {"redis": "redis-8.8.0", "debian": "redis-7.0", "valkey": "valkey-9.1"}
# For the cases that send DEBUG themselves.
DEBUG = ("--enable-debug-command", "yes")


def until(condition, what):
    assert eventually(condition, LIMIT_S), f"timed out waiting until {what}"


def url(server):
    return "redis://{}:{}".format(*server.socket.getpeername())


def scanned(server: Connection, *command: object) -> list[bytes]:
    found: list[bytes] = []
    cursor = b"0"
    while True:
        position, items = server.require(*command, cursor, "COUNT", 5_000).items
        found += items.leaves()
        cursor = position.data
        if cursor == b"0":
            return found


def contents(server: Connection) -> dict[bytes, Any]:
    """All values of the selected database. It shares no code with `verify`."""

    def pairs(command: str, name: bytes) -> dict[bytes, bytes]:
        flat = scanned(server, command, name)
        return dict(zip(flat[::2], flat[1::2], strict=True))

    readers = {
        b"string": lambda name: server.require("GET", name).data,
        b"list": lambda name: server.require("LRANGE", name, 0, -1).leaves(),
        b"set": lambda name: set(scanned(server, "SSCAN", name)),
        b"hash": lambda name: pairs("HSCAN", name),
        b"zset": lambda name: {member: float(score) for member, score in pairs("ZSCAN", name).items()},
        b"stream": lambda name: server.require("XRANGE", name, "-", "+").leaves(),
    }
    return {name: readers[server.require("TYPE", name).data](name) for name in scanned(server, "SCAN")}


class Rig(ExitStack):
    def __init__(self, kind):
        super().__init__()
        self.kind, self.program, self.binary = kind, PROGRAMS[kind], str(quartet_binary())
        self.directory = scratch(self)
        self.numbers = itertools.count()

    def connect(self, address):
        return self.enter_context(Connection(address))

    def source(self, *options):
        return self.connect(self.enter_context(start_redis(self.program, *options)))

    def replica(self, primary):
        replica = self.source("--replicaof", *primary.socket.getpeername())
        until(lambda: replica.info("replication", "master_link_status") == "up", "the replica is connected")
        return replica

    def start_cluster(self, *options, cores=1):
        self.dev = self.enter_context(DevCluster(*options, parent=memory_directory(), QUARTET_CORES=str(cores)))
        self.nodes, self.data = self.dev.nodes, self.dev.data

    def cluster(self, *options, cores=1):
        self.start_cluster(*options, cores=cores)
        self.target = self.node(0)
        return self.target

    def node(self, number):
        node = self.connect(self.dev.resp(number))
        node.require("CONSISTENCY", "linearizable", "DEADLINE", 60_000)
        return node

    def spawn(self, *command, stdout=None, **environment):
        """Its output is in `process.log`."""
        log = self.directory / f"{next(self.numbers)}.log"
        environment = {**os.environ, "QUARTET_AT": self.nodes[0]["resp"], **environment}
        return self.enter_context(Process(command, log, env=environment, **({"stdout": stdout} if stdout else {})))

    def ended(self, process, code=0):
        assert process.wait(LIMIT_S) == code, f"{process.args[1:]} exited with {process.returncode}:\n{process.log.read_text()}"
        return process.log.read_text()

    def quartet(self, *words, code=0, **options):
        return self.ended(self.spawn(self.binary, *words, **options), code)

    def migrate(self, action, source, *words, code=0):
        return self.quartet("migrate", action, url(source), *DEADLINE, *words, code=code)

    def start_follower(self, source, *words):
        return self.spawn(self.binary, "migrate", "follow", url(source), *words)

    def caught_up(self, follower):
        until(lambda: "caught up" in follower.running().log.read_text(), "the follower has caught up")
        return follower.running()

    def follow(self, source, *words):
        return self.caught_up(self.start_follower(source, *words))

    def drain(self, source, follower):
        """Waits until the cluster has the source's earlier writes."""
        mark = b"%d" % next(self.numbers)
        source.require("SET", "mark", mark)
        until(lambda: self.target.call("GET", "mark").data == mark or follower.poll() is not None, "the cluster has the last write")
        assert follower.poll() is None, follower.log.read_text()

    def export(self, *words, code=0, **environment):
        path = self.directory / f"{next(self.numbers)}.rdb"
        with path.open("wb") as file:
            output = self.quartet("export", "--rdb", *words, code=code, stdout=file, **environment)
        return output if code else path

    def load(self, path, *options):
        """A server with the data of a file that its own checker has accepted."""
        self.ended(self.spawn(Path(self.program).with_name(Path(self.program).name.replace("server", "check-rdb")), path))
        return self.source("--dir", path.parent, "--dbfilename", path.name, *options)

    def writing(self, source, commands):
        """Sends `commands(number)` repeatedly. A failover may close the connection."""
        connection, numbers = self.connect(source.socket.getpeername()), itertools.count()
        return repeating([lambda: connection.pipeline(commands(next(numbers)))], 0.002, ignoring=(OSError,))
